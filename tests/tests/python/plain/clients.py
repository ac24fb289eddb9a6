"""All stories that need no node to fail."""

import costs
import differential
import firmware
import handshakes
import losses
import mappings
import migration
import operation
import ordering
import payloads
import privacy
import programs
import quotas
import refusals
import sessions
import standard
from harness import main

if __name__ == "__main__":
    modules = [differential, sessions, firmware, mappings, migration, refusals, operation, ordering, programs, standard]
    modules += [handshakes, payloads, privacy]
    in_turn = refusals.IN_TURN + quotas.IN_TURN + operation.IN_TURN + costs.IN_TURN + losses.IN_TURN
    main([story for module in modules for story in module.STORIES], in_turn)
