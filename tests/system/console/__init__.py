"""Tests the console in headless Chromium. Each test gets a browser and a cluster of its own."""
