"""The budget for requests that azimuth keeps in order to repeat them. It follows from limits.buffered_bytes_max."""

MIB = 1 << 20
DEFAULT_SHARE = 32 * MIB  # what one client may hold at a node with one worker and default settings

# The smallest budget, as options and as a table of the settings file.
SMALL_SETTINGS = ["limits.buffered_bytes_max=16777216", "limits.client_output_bytes_max=16777216"]
SMALL_TABLE = "[limits]\nbuffered_bytes_max = 16777216\nclient_output_bytes_max = 16777216\n"
SMALL_SHARE = 4 * MIB
