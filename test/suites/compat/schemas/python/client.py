"""The serializers of confluent-kafka. program_test.go describes the commands and answers."""

import base64
import json
import sys
from typing import Any

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, SchemaRegistryError
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

Command = dict[str, Any]


def order_class(command: Command) -> Any:
    """Returns the class that protoc would generate."""
    pool = descriptor_pool.DescriptorPool()
    for file in descriptor_pb2.FileDescriptorSet.FromString(base64.b64decode(command["descriptors"])).file:
        pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))


def write(registry: SchemaRegistryClient, context: SerializationContext, command: Command) -> bytes:
    kind, value = command["format"], command["value"]
    if kind == "PROTOBUF":  # this serializer registers the imports itself
        order = order_class(command)
        return ProtobufSerializer(order, registry)(json_format.ParseDict(value, order()), context)
    name, imported = command["importName"], Schema(command["importText"], kind)
    registry.register_schema(name, imported)
    reference = SchemaReference(name, name, registry.lookup_schema(name, imported).version)
    schema = Schema(command["text"], kind, [reference])
    serializer = AvroSerializer(registry, schema) if kind == "AVRO" else JSONSerializer(schema, registry)
    return serializer(value, context)


def read(registry: SchemaRegistryClient, context: SerializationContext, command: Command) -> Any:
    kind, data = command["format"], base64.b64decode(command["bytes"])
    if kind == "AVRO":
        return AvroDeserializer(registry)(data, context)
    if kind == "JSON":
        return JSONDeserializer(None, schema_registry_client=registry)(data, context)
    return json_format.MessageToDict(ProtobufDeserializer(order_class(command), None, registry)(data, context))


def answer(command: Command) -> dict[str, Any]:
    context = SerializationContext(command["topic"], MessageField.VALUE)
    # By default the client repeats a refused connection for seconds before it tries the next URL.
    with SchemaRegistryClient({"url": ",".join(command["urls"]), "max.retries": 0}) as registry:
        try:
            if "bytes" in command:
                return {"value": read(registry, context, command)}
            return {"bytes": base64.b64encode(write(registry, context, command)).decode()}
        except SchemaRegistryError as error:
            return {"error": str(error), "status": error.http_status_code}
        except Exception as error:  # the test reports it with the command
            return {"error": repr(error)}


for line in sys.stdin:
    print(json.dumps(answer(json.loads(line))), flush=True)
