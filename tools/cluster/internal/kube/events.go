package kube

import (
	"context"

	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/record"
)

// NewRecorder returns a recorder that writes Events in the background.
func (c *Client) NewRecorder(source core.EventSource) record.EventRecorder {
	broadcaster := record.NewBroadcaster()
	broadcaster.StartRecordingToSink(eventSink{c.Core})
	return broadcaster.NewRecorder(c.scheme, source)
}

// eventSink implements [record.EventSink].
type eventSink struct {
	client rest.Interface
}

func (s eventSink) Create(event *core.Event) (*core.Event, error) {
	return writeEvent(s.client.Post().Body(event), event.Namespace)
}

func (s eventSink) Update(event *core.Event) (*core.Event, error) {
	return writeEvent(s.client.Put().Name(event.Name).Body(event), event.Namespace)
}

func (s eventSink) Patch(event *core.Event, patch []byte) (*core.Event, error) {
	return writeEvent(s.client.Patch(types.StrategicMergePatchType).Name(event.Name).Body(patch), event.Namespace)
}

func writeEvent(request *rest.Request, namespace string) (*core.Event, error) {
	stored := &core.Event{}
	return stored, request.Namespace(namespace).Resource("events").Do(context.Background()).Into(stored)
}
