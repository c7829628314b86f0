"""What we add to pytest: the choice of tests for CI, and runs that resume."""

import pytest

# pytest loads this package first. A failed `assert` in these then shows its values, as in a test.
pytest.register_assert_rewrite(
    *(f"tests.system.{it}" for it in ["support", "bucket", "console", "kafka", "limits"]))
