//go:build long

package schemas

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
)

// franzProgram runs in this process. franz-go leaves the formats to its users: they get the registry's texts here.
func franzProgram(t *testing.T) program {
	web := newHTTPClient(t)
	return func(c command) answer {
		a, err := franzAnswer(t.Context(), web, c)
		if err != nil {
			a.Error = err.Error()
		}
		if refusal, ok := errors.AsType[*sr.ResponseError](err); ok {
			a.Status = refusal.StatusCode
		}
		return a
	}
}

func franzAnswer(ctx context.Context, web *http.Client, c command) (a answer, err error) {
	registry, err := sr.NewClient(sr.URLs(c.URLs...), sr.HTTPClient(web))
	if err != nil {
		return a, err
	}
	var id int
	if c.Bytes == nil {
		id, err = franzRegister(ctx, registry, c)
	} else {
		id, _, err = new(sr.ConfluentHeader).DecodeID(c.Bytes)
	}
	if err != nil {
		return a, err
	}
	serde, err := franzSerde(ctx, registry, id)
	if err != nil {
		return a, err
	}
	if c.Bytes == nil {
		a.Bytes, err = serde.Encode(c.Value)
	} else {
		err = serde.Decode(c.Bytes, &a.Value)
	}
	return a, err
}

func franzRegister(ctx context.Context, registry *sr.Client, c command) (id int, err error) {
	var format sr.SchemaType
	if err := format.UnmarshalText([]byte(c.Format)); err != nil {
		return 0, err
	}
	imported, err := registry.CreateSchema(ctx, c.ImportName, sr.Schema{Schema: c.ImportText, Type: format})
	if err != nil {
		return 0, err
	}
	references := []sr.SchemaReference{{Name: c.ImportName, Subject: imported.Subject, Version: imported.Version}}
	created, err := registry.CreateSchema(ctx, c.Topic+"-value",
		sr.Schema{Schema: c.Text, Type: format, References: references})
	return created.ID, err
}

func franzSerde(ctx context.Context, registry *sr.Client, id int) (*sr.Serde, error) {
	s, err := registry.SchemaByID(ctx, id)
	if err != nil {
		return nil, err
	}
	if len(s.References) != 1 {
		return nil, fmt.Errorf("schema %d has the references %v, want one", id, s.References)
	}
	reference := s.References[0]
	imported, err := registry.SchemaTextByVersion(ctx, reference.Subject, reference.Version)
	if err != nil {
		return nil, err
	}
	codecs := map[sr.SchemaType]func(text, importName, importText string) ([]sr.EncodingOpt, error){
		sr.TypeAvro: avroCodec, sr.TypeJSON: jsonCodec, sr.TypeProtobuf: protoCodec,
	}
	codec, err := codecs[s.Type](s.Schema, reference.Name, imported)
	if err != nil {
		return nil, err
	}
	serde := sr.NewSerde()
	serde.Register(id, map[string]any{}, codec...)
	return serde, nil
}

func avroCodec(text, _, importText string) ([]sr.EncodingOpt, error) {
	var known avro.SchemaCache
	if _, err := known.Parse(importText); err != nil {
		return nil, err
	}
	s, err := known.Parse(text)
	encode := func(value any) ([]byte, error) { return s.Encode(value) }
	decode := func(b []byte, into any) error {
		_, err := s.Decode(b, into)
		return err
	}
	return []sr.EncodingOpt{sr.EncodeFn(encode), sr.DecodeFn(decode)}, err
}

func jsonCodec(text, importName, importText string) ([]sr.EncodingOpt, error) {
	const base = "memory:///"
	compiler := jsonschema.NewCompiler()
	for name, text := range map[string]string{"order.json": text, importName: importText} {
		document, err := jsonschema.UnmarshalJSON(strings.NewReader(text))
		if err := errors.Join(err, compiler.AddResource(base+name, document)); err != nil {
			return nil, err
		}
	}
	s, err := compiler.Compile(base + "order.json")
	decode := func(b []byte, into any) error {
		decoder := json.NewDecoder(bytes.NewReader(b))
		decoder.UseNumber()
		if err := decoder.Decode(into); err != nil {
			return err
		}
		return s.Validate(*into.(*map[string]any))
	}
	return []sr.EncodingOpt{sr.EncodeFn(json.Marshal), sr.DecodeFn(decode)}, err
}

func protoCodec(text, importName, importText string) ([]sr.EncodingOpt, error) {
	file, err := compile(text, importName, importText)
	if err != nil {
		return nil, err
	}
	message := dynamicpb.NewMessage(file.Messages().Get(0))
	encode := func(value any) ([]byte, error) {
		b, err := json.Marshal(value)
		if err := errors.Join(err, protojson.Unmarshal(b, message)); err != nil {
			return nil, err
		}
		return proto.Marshal(message)
	}
	decode := func(b []byte, into any) error {
		if err := proto.Unmarshal(b, message); err != nil {
			return err
		}
		return json.Unmarshal([]byte(protojson.Format(message)), into)
	}
	return []sr.EncodingOpt{sr.EncodeFn(encode), sr.DecodeFn(decode), sr.Index(0)}, nil
}
