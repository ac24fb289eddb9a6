"use strict";
const { Kafka } = require("kafkajs");

const { KAFKA_BROKER, KAFKA_GROUP, KAFKA_PASSWORD, KAFKA_START, KAFKA_TOPIC } = process.env;

async function main() {
  const sasl = { mechanism: "plain", username: "$ConnectionString", password: KAFKA_PASSWORD };
  const consumer = new Kafka({ brokers: [KAFKA_BROKER], ssl: true, sasl }).consumer({ groupId: KAFKA_GROUP });
  process.on("SIGTERM", () => consumer.disconnect());
  await consumer.connect();
  await consumer.subscribe({ topic: KAFKA_TOPIC, fromBeginning: KAFKA_START === "earliest" });
  await consumer.run({
    async eachMessage({ partition, message: { offset, timestamp, key, headers, value } }) {
      const pairs = Object.entries(headers).map((header) => header.join("="));
      console.log(["event", partition, offset, timestamp, key, pairs.join(","), value.toString()].join("\t"));
    },
  });
}

main();
