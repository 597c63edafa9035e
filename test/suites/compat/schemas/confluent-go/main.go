// Command client runs the serializers of confluent-kafka-go. ../program_test.go describes the commands and answers.
// It is a module of its own, because the library needs cgo and has many dependencies.
package main

import (
	"encoding/json"
	"errors"
	"log"
	"os"
	"strings"

	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/rest"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/avrov2"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/jsonschema"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/protobuf"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

type command struct {
	URLs                         []string
	Topic, Format                string
	Text, ImportName, ImportText string
	Descriptors, Bytes           []byte
	Value                        json.RawMessage
}

func main() {
	commands, answers := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for commands.More() {
		var c command
		if err := commands.Decode(&c); err != nil {
			log.Fatal(err)
		}
		answer, err := c.run()
		if err != nil {
			answer = map[string]any{"error": err.Error()}
		}
		if refusal, ok := errors.AsType[*rest.Error](err); ok {
			answer["status"] = refusal.Code // the client drops the HTTP status
		}
		if err := answers.Encode(answer); err != nil {
			log.Fatal(err)
		}
	}
}

func (c *command) run() (map[string]any, error) {
	registry, err := schemaregistry.NewClient(schemaregistry.NewConfig(strings.Join(c.URLs, ",")))
	if err != nil {
		return nil, err
	}
	defer func() { _ = registry.Close() }()
	if c.Bytes != nil {
		value, err := c.read(registry)
		return map[string]any{"value": value}, err
	}
	write := c.writeLatest
	if c.Format == "PROTOBUF" {
		write = c.writeProtobuf
	}
	bytes, err := write(registry)
	return map[string]any{"bytes": bytes}, err
}

// writeProtobuf leaves it to the serializer to register the file and its import.
func (c *command) writeProtobuf(registry schemaregistry.Client) ([]byte, error) {
	order, err := c.newOrder()
	if err != nil {
		return nil, err
	}
	if err := protojson.Unmarshal(c.Value, order); err != nil {
		return nil, err
	}
	s, err := protobuf.NewSerializer(registry, serde.ValueSerde, protobuf.NewSerializerConfig())
	if err != nil {
		return nil, err
	}
	return s.Serialize(c.Topic, order)
}

// writeLatest registers the schemas first, because the serializers of Avro and JSON derive none with references.
func (c *command) writeLatest(registry schemaregistry.Client) ([]byte, error) {
	if err := c.register(registry); err != nil {
		return nil, err
	}
	latest := *serde.NewSerializerConfig()
	latest.AutoRegisterSchemas, latest.UseLatestVersion = false, true
	var s serde.Serializer
	var err error
	if c.Format == "AVRO" {
		s, err = avrov2.NewSerializer(registry, serde.ValueSerde, &avrov2.SerializerConfig{SerializerConfig: latest})
	} else {
		config := &jsonschema.SerializerConfig{SerializerConfig: latest, EnableValidation: true}
		s, err = jsonschema.NewSerializer(registry, serde.ValueSerde, config)
	}
	if err != nil {
		return nil, err
	}
	var value map[string]any
	if err := json.Unmarshal(c.Value, &value); err != nil {
		return nil, err
	}
	return s.Serialize(c.Topic, &value)
}

func (c *command) register(registry schemaregistry.Client) error {
	imported := schemaregistry.SchemaInfo{Schema: c.ImportText, SchemaType: c.Format}
	if _, err := registry.Register(c.ImportName, imported, false); err != nil {
		return err
	}
	version, err := registry.GetVersion(c.ImportName, imported, false)
	if err != nil {
		return err
	}
	references := []schemaregistry.Reference{{Name: c.ImportName, Subject: c.ImportName, Version: version}}
	order := schemaregistry.SchemaInfo{Schema: c.Text, SchemaType: c.Format, References: references}
	_, err = registry.Register(c.Topic+"-value", order, false)
	return err
}

func (c *command) read(registry schemaregistry.Client) (any, error) {
	var d serde.Deserializer
	var err error
	switch c.Format {
	case "PROTOBUF":
		return c.readProtobuf(registry)
	case "AVRO":
		d, err = avrov2.NewDeserializer(registry, serde.ValueSerde, avrov2.NewDeserializerConfig())
	default:
		config := jsonschema.NewDeserializerConfig()
		config.EnableValidation = true
		d, err = jsonschema.NewDeserializer(registry, serde.ValueSerde, config)
	}
	if err != nil {
		return nil, err
	}
	var value map[string]any
	err = d.DeserializeInto(c.Topic, c.Bytes, &value)
	return value, err
}

func (c *command) readProtobuf(registry schemaregistry.Client) (json.RawMessage, error) {
	d, err := protobuf.NewDeserializer(registry, serde.ValueSerde, protobuf.NewDeserializerConfig())
	if err != nil {
		return nil, err
	}
	// The deserializer finds the name of the message in the text that the registry returns.
	d.MessageFactory = func(_, name string) (any, error) {
		if name != "shop.Order" {
			return nil, errors.New("the value is a message of the type " + name)
		}
		return c.newOrder()
	}
	order, err := d.Deserialize(c.Topic, c.Bytes)
	if err != nil {
		return nil, err
	}
	return protojson.Marshal(order.(proto.Message))
}

// newOrder returns an empty message, like one of the type that protoc would generate.
func (c *command) newOrder() (proto.Message, error) {
	var set descriptorpb.FileDescriptorSet
	if err := proto.Unmarshal(c.Descriptors, &set); err != nil {
		return nil, err
	}
	files, err := protodesc.NewFiles(&set)
	if err != nil {
		return nil, err
	}
	order, err := files.FindDescriptorByName("shop.Order")
	if err != nil {
		return nil, err
	}
	return dynamicpb.NewMessage(order.(protoreflect.MessageDescriptor)), nil
}
