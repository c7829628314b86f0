"""The tests that pytest runs. Each file or folder beside `support` and `plugins` is a suite."""
