package kube

import (
	"context"
	"fmt"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/listers"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
)

// Cache holds all objects of one resource. Its informer keeps it current after [Start].
type Cache[T runtime.Object] struct {
	listers.ResourceIndexer[T]
	Informer cache.SharedIndexInformer
}

// NewCache creates an empty cache for a resource, such as "pods", whose objects have the type of the example.
func NewCache[T runtime.Object](group rest.Interface, resource string, example T) Cache[T] {
	source := cache.NewListWatchFromClient(group, resource, meta.NamespaceAll, fields.Everything())
	informer := cache.NewSharedIndexInformer(source, example, 0, cache.Indexers{})
	return Cache[T]{listers.New[T](informer.GetIndexer(), group.APIVersion().WithResource(resource).GroupResource()), informer}
}

// GetIn returns a namespaced object, or a NotFound error.
func (c Cache[T]) GetIn(namespace, name string) (T, error) {
	return listers.NewNamespaced(c.ResourceIndexer, namespace).Get(name)
}

// Start runs informers until the context is canceled. It returns when their caches have synced.
func Start(ctx context.Context, informers ...cache.SharedIndexInformer) error {
	var synced []cache.InformerSynced
	for _, informer := range informers {
		go informer.RunWithContext(ctx)
		synced = append(synced, informer.HasSynced)
	}
	if !cache.WaitForCacheSync(ctx.Done(), synced...) {
		return fmt.Errorf("the caches did not sync: %w", context.Cause(ctx))
	}
	return nil
}
