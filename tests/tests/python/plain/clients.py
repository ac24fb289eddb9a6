"""All stories that need no node to fail."""

import firmware
import mappings
import operation
import refusals
import sessions
from harness import main

if __name__ == "__main__":
    modules = [sessions, firmware, mappings, refusals, operation]
    main([story for module in modules for story in module.STORIES], refusals.IN_TURN + operation.IN_TURN)
