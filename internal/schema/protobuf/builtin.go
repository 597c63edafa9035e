package protobuf

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/linker"
	protowalk "github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"chronik/internal/schema"
)

// standardFiles are the files in google/protobuf, which the libraries contain.
const standardFiles = `any api compiler/plugin cpp_features descriptor duration empty field_mask go_features
	java_features source_context struct timestamp type wrappers`

// declarations has the other files that serializers import without a reference. Only their types matter here,
// because clients have their own copies. The package is the directory.
var declarations = map[string]string{
	"confluent/meta": `import "google/protobuf/descriptor.proto";
		message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3;
			repeated Rule rules = 4; }
		message Rule { string name = 1; string doc = 2; string expr = 3; string sql = 4; }
		extend google.protobuf.FileOptions { Meta file_meta = 1088; }
		extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
		extend google.protobuf.FieldOptions { Meta field_meta = 1088; }
		extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
		extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }`,
	"confluent/type/decimal": `message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }`,
	"confluent/type/variant": `message Variant { bytes metadata = 1; bytes value = 2; }`,
	// The clients for Go and JavaScript have the decimal under this path.
	"confluent/types/decimal": `import public "confluent/type/decimal.proto";`,

	"google/type/calendar_period": enumText("CalendarPeriod",
		"CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR"),
	"google/type/color": `import "google/protobuf/wrappers.proto";
		message Color { float red = 1; float green = 2; float blue = 3; google.protobuf.FloatValue alpha = 4; }`,
	"google/type/date": `message Date { int32 year = 1; int32 month = 2; int32 day = 3; }`,
	"google/type/datetime": `import "google/protobuf/duration.proto";
		message DateTime { int32 year = 1; int32 month = 2; int32 day = 3;
			int32 hours = 4; int32 minutes = 5; int32 seconds = 6; int32 nanos = 7;
			oneof time_offset { google.protobuf.Duration utc_offset = 8; TimeZone time_zone = 9; } }
		message TimeZone { string id = 1; string version = 2; }`,
	"google/type/dayofweek": enumText("DayOfWeek",
		"DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY"),
	"google/type/decimal": `message Decimal { string value = 1; }`,
	"google/type/expr": `message Expr { string expression = 1; string title = 2; string description = 3;
		string location = 4; }`,
	"google/type/fraction": `message Fraction { int64 numerator = 1; int64 denominator = 2; }`,
	"google/type/interval": `import "google/protobuf/timestamp.proto";
		message Interval { google.protobuf.Timestamp start_time = 1; google.protobuf.Timestamp end_time = 2; }`,
	"google/type/latlng":         `message LatLng { double latitude = 1; double longitude = 2; }`,
	"google/type/localized_text": `message LocalizedText { string text = 1; string language_code = 2; }`,
	"google/type/money":          `message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }`,
	"google/type/month": enumText("Month",
		"MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER"),
	"google/type/phone_number": `message PhoneNumber {
		message ShortCode { string region_code = 1; string number = 2; }
		oneof kind { string e164_number = 1; ShortCode short_code = 2; } string extension = 3; }`,
	"google/type/postal_address": `message PostalAddress { int32 revision = 1; string region_code = 2;
		string language_code = 3; string postal_code = 4; string sorting_code = 5; string administrative_area = 6;
		string locality = 7; string sublocality = 8; repeated string address_lines = 9;
		repeated string recipients = 10; string organization = 11; }`,
	"google/type/quaternion": `message Quaternion { double x = 1; double y = 2; double z = 3; double w = 4; }`,
	"google/type/timeofday": `message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3;
		int32 nanos = 4; }`,
}

// enumText declares an enum whose values count from 0.
func enumText(name, values string) string {
	text := "enum " + name + " {"
	for number, value := range strings.Fields(values) {
		text += fmt.Sprintf(" %s = %d;", value, number)
	}
	return text + " }"
}

// builtins has a function for each built-in file, which loads it at the first call. All schemas share the result.
var builtins = map[string]func() (*loadedFile, error){}

func init() {
	for name := range strings.FieldsSeq(standardFiles) {
		name = "google/protobuf/" + name + ".proto"
		builtins[name] = sync.OnceValues(func() (*loadedFile, error) {
			found, err := protocompile.WithStandardImports(protocompile.CompositeResolver{}).FindFileByPath(name)
			if err != nil {
				return nil, err
			}
			return sharedFile(found.Desc)
		})
	}
	for name, body := range declarations {
		builtins[name+".proto"] = sync.OnceValues(func() (*loadedFile, error) {
			pkg := strings.ReplaceAll(path.Dir(name), "/", ".")
			file, err := newLoader(&schema.Source{}).compile(name+".proto", `syntax = "proto3"; package `+pkg+";"+body)
			if err != nil {
				return nil, err
			}
			return sharedFile(file.desc)
		})
	}
}

// sharedFile returns a file that several linkers can use at the same time.
func sharedFile(desc protoreflect.FileDescriptor) (*loadedFile, error) {
	linked, err := linker.NewFileRecursive(desc)
	return &loadedFile{proto: protodesc.ToFileDescriptorProto(desc), linked: linked, desc: desc}, err
}

// metaOptions are the options of confluent/meta.proto.
var metaOptions = strings.Fields(`confluent.file_meta confluent.message_meta confluent.field_meta
	confluent.enum_meta confluent.enum_value_meta`)

// importMeta makes the options of Confluent valid in a file that is not linked. Confluent's tools, such as those
// for Flink, write them without the import, and in packages such as io.confluent.x, which hide their names.
func importMeta(file *descriptorpb.FileDescriptorProto) {
	used := false
	qualify := func(options []*descriptorpb.UninterpretedOption) {
		for _, option := range options {
			if part := option.Name[0]; slices.Contains(metaOptions, strings.TrimPrefix(part.GetNamePart(), ".")) {
				part.NamePart = new("." + strings.TrimPrefix(part.GetNamePart(), "."))
				used = true
			}
		}
	}
	qualify(file.GetOptions().GetUninterpretedOption())
	_ = protowalk.DescriptorProtos(file, func(_ protoreflect.FullName, element proto.Message) error {
		switch element := element.(type) {
		case *descriptorpb.DescriptorProto:
			qualify(element.GetOptions().GetUninterpretedOption())
		case *descriptorpb.FieldDescriptorProto:
			qualify(element.GetOptions().GetUninterpretedOption())
		case *descriptorpb.EnumDescriptorProto:
			qualify(element.GetOptions().GetUninterpretedOption())
		case *descriptorpb.EnumValueDescriptorProto:
			qualify(element.GetOptions().GetUninterpretedOption())
		}
		return nil
	})
	// A user's own copy of the file can have any directory, and the file itself can use its options.
	hasCopy := func(name string) bool { return path.Base(name) == "meta.proto" }
	if used && !slices.ContainsFunc(file.Dependency, hasCopy) && file.GetPackage() != "confluent" {
		file.Dependency = append(file.Dependency, "confluent/meta.proto")
	}
}
