"""An object store, and clusters that keep their segments in it."""
