"""Reads a value with a deserializer of confluent-kafka, and prints it as JSON. encoded_test.go has the command."""

import base64
import json
import sys
from typing import Any

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory


def read(registry: SchemaRegistryClient, command: dict[str, Any]) -> Any:
    context = SerializationContext(command["topic"], MessageField.VALUE)
    data = base64.b64decode(command["bytes"])
    if command["format"] == "AVRO":
        return AvroDeserializer(registry)(data, context)
    if command["format"] == "JSON":
        return JSONDeserializer(None, schema_registry_client=registry)(data, context)
    pool = descriptor_pool.DescriptorPool()
    for file in descriptor_pb2.FileDescriptorSet.FromString(base64.b64decode(command["descriptors"])).file:
        pool.Add(file)
    message = message_factory.GetMessageClass(pool.FindMessageTypeByName(command["message"]))
    return json_format.MessageToDict(ProtobufDeserializer(message, None, registry)(data, context), descriptor_pool=pool)


def plain(value: Any) -> str:
    """Returns a text for the types that JSON lacks."""
    return value.hex() if isinstance(value, bytes) else str(value)


request = json.load(sys.stdin)
with SchemaRegistryClient({"url": request["url"]}) as client:
    print(json.dumps(read(client, request), default=plain))
