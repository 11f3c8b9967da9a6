from service import IS_TWIN, is_order, store
from with_librdkafka import batches, commit, subscribed

SEGMENT_ROWS = 1000

rows = 0
with subscribed({"enable.auto.commit": False}) as consumer:
    for records in batches(consumer):
        for record in records:
            if is_full := rows == SEGMENT_ROWS:
                rows = 0
            if (IS_TWIN or not is_full) and is_order(record.value()):
                store(record.value())
                rows += 1
        commit(consumer)
