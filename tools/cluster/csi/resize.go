package csi

import (
	"context"
	"fmt"

	core "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/klog/v2"
)

// resize expands a volume to the size that its PVC requests. The driver runs on the node, so it expands the image, the
// device and the file system in one step, without the kubelet. The file system of an unmounted volume is expanded at
// the next mount.
func (c *controller) resize(ctx context.Context, next item) error {
	claim, err := c.claims.GetIn(next.namespace, next.name)
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	if claim.Status.Phase != core.ClaimBound || claim.DeletionTimestamp != nil {
		return nil
	}
	volume, err := c.volumes.Get(claim.Spec.VolumeName)
	if apierrors.IsNotFound(err) {
		return nil // the volume's watch event triggers another reconcile
	}
	if err != nil {
		return err
	}
	if !c.mine(volume) || volume.Spec.ClaimRef == nil || volume.Spec.ClaimRef.UID != claim.UID {
		return nil
	}
	requested := claim.Spec.Resources.Requests[core.ResourceStorage]
	capacity := volume.Spec.Capacity[core.ResourceStorage]
	if requested.Cmp(capacity) > 0 {
		size := *resource.NewQuantity(roundUp(requested.Value()), resource.BinarySI)
		if err := c.store.grow(volume.Spec.CSI.VolumeHandle, size.Value()); err != nil {
			c.events.Eventf(claim, core.EventTypeWarning, "VolumeResizeFailed", "expanding to %s: %v", size.String(), err)
			return fmt.Errorf("expanding %s: %w", volume.Name, err)
		}
		updated := volume.DeepCopy()
		updated.Spec.Capacity[core.ResourceStorage] = size
		if err := c.updateVolume(ctx, updated); err != nil {
			return fmt.Errorf("writing the new size of %s: %w", volume.Name, err)
		}
		c.events.Eventf(claim, core.EventTypeNormal, "VolumeResizeSuccessful", "expanded from %s to %s", capacity.String(), size.String())
		klog.InfoS("Expanded a volume", "volume", volume.Name, "from", capacity.String(), "to", size.String())
		capacity = size
	}
	if known := claim.Status.Capacity[core.ResourceStorage]; known.Cmp(capacity) >= 0 {
		return nil
	}
	updated := claim.DeepCopy()
	if updated.Status.Capacity == nil {
		updated.Status.Capacity = core.ResourceList{}
	}
	updated.Status.Capacity[core.ResourceStorage] = capacity
	request := c.client.Core.Put().Namespace(claim.Namespace).Resource(claimResource).Name(claim.Name).SubResource("status")
	if err := request.Body(updated).Do(ctx).Error(); err != nil {
		return fmt.Errorf("writing the new size of PVC %s/%s: %w", claim.Namespace, claim.Name, err)
	}
	return nil
}
