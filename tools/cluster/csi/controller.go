package csi

import (
	"context"
	"errors"
	"fmt"
	"time"

	core "k8s.io/api/core/v1"
	storage "k8s.io/api/storage/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/klog/v2"

	"bizra.io/cluster/internal/kube"
)

// controller creates, expands and deletes the volumes of one node. Each node runs one, which handles only the PVCs
// scheduled to its node and the volumes that it created.
type controller struct {
	client  *kube.Client
	node    string
	store   *imageStore
	claims  kube.Cache[*core.PersistentVolumeClaim]
	volumes kube.Cache[*core.PersistentVolume]
	classes kube.Cache[*storage.StorageClass]
	events  record.EventRecorder
	queue   workqueue.TypedRateLimitingInterface[item]
}

// item identifies a PVC (with a namespace) or a PersistentVolume (without one).
type item struct {
	namespace, name string
}

const (
	claimResource  = "persistentvolumeclaims"
	volumeResource = "persistentvolumes"
)

// Retry quickly at first, because tests wait for it, and back off in case the API server is down.
const (
	firstRetry   = 50 * time.Millisecond
	slowestRetry = 5 * time.Second
)

func newController(client *kube.Client, node string, store *imageStore) *controller {
	return &controller{
		client: client, node: node, store: store,
		claims:  kube.NewCache(client.Core, claimResource, &core.PersistentVolumeClaim{}),
		volumes: kube.NewCache(client.Core, volumeResource, &core.PersistentVolume{}),
		classes: kube.NewCache(client.Storage, "storageclasses", &storage.StorageClass{}),
		events:  client.NewRecorder(core.EventSource{Component: Name, Host: node}),
		queue: workqueue.NewTypedRateLimitingQueue(
			workqueue.NewTypedItemExponentialFailureRateLimiter[item](firstRetry, slowestRetry)),
	}
}

func (c *controller) run(ctx context.Context) error {
	enqueue := func(object any) {
		if deleted, ok := object.(cache.DeletedFinalStateUnknown); ok {
			object = deleted.Obj
		}
		if accessor, ok := object.(meta.Object); ok {
			c.queue.Add(item{accessor.GetNamespace(), accessor.GetName()})
		}
	}
	handler := cache.ResourceEventHandlerFuncs{AddFunc: enqueue, UpdateFunc: func(_, updated any) { enqueue(updated) }}
	for _, informer := range []cache.SharedIndexInformer{c.claims.Informer, c.volumes.Informer} {
		if _, err := informer.AddEventHandler(handler); err != nil {
			return fmt.Errorf("watching: %w", err)
		}
	}
	if err := kube.Start(ctx, c.claims.Informer, c.volumes.Informer, c.classes.Informer); err != nil {
		return err
	}
	klog.InfoS("Watching PVCs and volumes", "node", c.node)
	// One worker is enough: a node has few volumes, and mkfs takes a fraction of a second.
	go func() {
		<-ctx.Done()
		c.queue.ShutDown()
	}()
	for {
		next, shutdown := c.queue.Get()
		if shutdown {
			return nil
		}
		if err := c.handle(ctx, next); err != nil {
			klog.ErrorS(err, "Reconcile failed; will retry", "namespace", next.namespace, "name", next.name)
			c.queue.AddRateLimited(next)
		} else {
			c.queue.Forget(next)
		}
		c.queue.Done(next)
	}
}

func (c *controller) handle(ctx context.Context, next item) error {
	if next.namespace == "" {
		return c.reclaim(ctx, next.name)
	}
	return errors.Join(c.provision(ctx, next), c.resize(ctx, next))
}

func (c *controller) updateVolume(ctx context.Context, volume *core.PersistentVolume) error {
	return c.client.Core.Put().Resource(volumeResource).Name(volume.Name).Body(volume).Do(ctx).Error()
}

// mine reports whether this driver created the volume on this node.
func (c *controller) mine(volume *core.PersistentVolume) bool {
	source := volume.Spec.CSI
	return source != nil && source.Driver == Name && source.VolumeAttributes[nodeAttribute] == c.node
}
