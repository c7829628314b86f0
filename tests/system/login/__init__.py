"""The suite `login`: tokens and people of a real identity provider, and whole subjects."""
