from common import OPTIONS, TOPIC, print_batches, stopped
from kafka import KafkaConsumer

consumer = KafkaConsumer(TOPIC, **OPTIONS)
while not stopped.is_set():
    print_batches(consumer.poll(timeout_ms=1000))
consumer.close()
