"""The reasons for which a drill is not reached, and which the user can remove."""

from typing import Final

NOTHING_TO_COMPARE: Final = "the check had nothing to compare"
NO_IDS: Final = "the results have no ids that tell the copies of the seed file apart"
NO_SETUP: Final = "the records would stay, and could break --results or --invariant"

# The advice, by the words with which a reason ends.
REMEDIES: Final = {
    NOTHING_TO_COMPARE: "In the --seed file, add a key and a text that the results contain.",
    NO_IDS: "Put {{id}} into the seed where it reaches every result.",
    NO_SETUP: "Add a --setup that removes old results.",
}
