"""A browser for the console, and a large cluster to show in it."""
