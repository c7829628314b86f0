"""The shipped files: the tarball, package, image, chart and alerts."""
