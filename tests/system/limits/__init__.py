"""Records and memory under overload, growth and packet loss."""
