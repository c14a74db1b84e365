// Package kube provides the API clients and caches of the storage driver and the policy agent.
//
// It assembles them from client-go's generic packages. The generated clientset and informer factory cover every API
// group, and compiling them would add minutes to the first `make demo`.
package kube

import (
	"fmt"

	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	storage "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

// Client holds one REST client for each API group in use.
type Client struct {
	Core, Networking, Storage rest.Interface
	scheme                    *runtime.Scheme
}

// NewClient creates the clients for the cluster in a kubeconfig file.
func NewClient(kubeconfig string) (*Client, error) {
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", kubeconfig, err)
	}
	client := &Client{scheme: runtime.NewScheme()}
	groups := runtime.NewSchemeBuilder(core.AddToScheme, networking.AddToScheme, storage.AddToScheme)
	if err := groups.AddToScheme(client.scheme); err != nil {
		return nil, fmt.Errorf("registering the API types: %w", err)
	}
	config.NegotiatedSerializer = serializer.NewCodecFactory(client.scheme).WithoutConversion()
	config.ContentType = runtime.ContentTypeProtobuf
	config.UserAgent = rest.DefaultKubernetesUserAgent()
	for _, group := range []struct {
		client  *rest.Interface
		path    string
		version schema.GroupVersion
	}{
		{&client.Core, "/api", core.SchemeGroupVersion},
		{&client.Networking, "/apis", networking.SchemeGroupVersion},
		{&client.Storage, "/apis", storage.SchemeGroupVersion},
	} {
		config.APIPath, config.GroupVersion = group.path, &group.version
		if *group.client, err = rest.RESTClientFor(config); err != nil {
			return nil, fmt.Errorf("creating a client for %s: %w", group.version, err)
		}
	}
	return client, nil
}
