package operate

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestUnreadSettingsOfAGroupRefuseADeletion(t *testing.T) {
	for cause, refuses := range map[*kerr.Error]bool{
		kerr.UnknownServerError: true, kerr.RequestTimedOut: true,
		kerr.GroupAuthorizationFailed: false, kerr.GroupIDNotFound: false,
	} {
		answer := kmsg.DescribeConfigsResponseResource{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "jobs", ErrorCode: cause.Code,
		}
		_, err := useCheck{}.deadLetterTopicsIn(map[string]*SettingLayers{"jobs": layersOf(&answer)})
		if errors.Is(err, cause) != refuses || (err != nil) != refuses {
			t.Errorf("%s: %v", cause.Message, err)
		}
	}
}
