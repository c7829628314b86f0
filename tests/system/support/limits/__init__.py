"""Clusters with little memory or CPU, and the loads that fill them."""
