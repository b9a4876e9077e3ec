use super::cluster::Cluster;
use super::collection::Kind;
use super::labels::Labels;
use super::object::{Container, ContainerPort, Metadata, Pod, key};

/// Returns a target for each container port, and a portless one for each container without ports.
pub(super) fn targets(
    cluster: &Cluster,
    metadata: &Metadata,
    pod: &Pod,
    group: &mut Labels,
) -> Vec<Labels> {
    let node = &pod.spec.node_name;
    // A starting pod has no IP yet. An unknown node was excluded by a selector.
    if pod.status.pod_ip.is_empty() || (cluster.attach.node && !cluster.add_node(node, group)) {
        return Vec::new();
    }
    group.extend(&labels(cluster, metadata, pod));

    let mut targets = Vec::new();
    for (container, is_init) in containers(pod) {
        let statuses = if is_init {
            &pod.status.init_container_statuses
        } else {
            &pod.status.container_statuses
        };
        let id = statuses.iter().find(|status| status.name == container.name);
        let id = id.map_or("", |status| status.container_id.as_str());

        let mut add = |port: Option<&ContainerPort>| {
            let mut target =
                Labels::of_target(&pod.status.pod_ip, port.map(|port| port.container_port));
            add_container(&mut target, container, is_init, port);
            target.meta("pod_container_id", id);
            targets.push(target);
        };
        container.ports.iter().for_each(|port| add(Some(port)));
        if container.ports.is_empty() {
            add(None);
        }
    }
    targets
}

/// All containers, each with whether it is an init container.
pub(super) fn containers(pod: &Pod) -> impl Iterator<Item = (&Container, bool)> {
    let containers = pod.spec.containers.iter().map(|container| (container, false));
    containers.chain(pod.spec.init_containers.iter().map(|container| (container, true)))
}

pub(super) fn add_container(
    labels: &mut Labels,
    container: &Container,
    is_init: bool,
    port: Option<&ContainerPort>,
) {
    labels.meta("pod_container_name", container.name.as_str());
    labels.meta("pod_container_image", container.image.as_str());
    labels.meta("pod_container_init", is_init.to_string());
    if let Some(port) = port {
        labels.meta("pod_container_port_name", port.name.as_str());
        labels.meta("pod_container_port_number", port.container_port.to_string());
        labels.meta("pod_container_port_protocol", port.protocol.as_str());
    }
}

/// The labels shared by all targets of a pod.
pub(super) fn labels(cluster: &Cluster, metadata: &Metadata, pod: &Pod) -> Labels {
    let mut labels = Labels::default();
    let ready = pod.status.conditions.iter().find(|condition| condition.kind == "Ready");
    let ready = ready.map_or_else(|| "unknown".to_owned(), |ready| ready.status.to_lowercase());
    labels.meta("pod_ip", pod.status.pod_ip.as_str());
    labels.meta("pod_ready", ready);
    labels.meta("pod_phase", pod.status.phase.as_str());
    labels.meta("pod_node_name", pod.spec.node_name.as_str());
    labels.meta("pod_host_ip", pod.status.host_ip.as_str());
    labels.meta("pod_uid", metadata.uid.as_str());
    labels.object("pod", metadata);

    let Some(owner) = metadata.controller() else { return labels };
    labels.meta("pod_controller_kind", owner.kind.as_str());
    labels.meta("pod_controller_name", owner.name.as_str());

    let controller_of = |kind: Kind, wanted: &str| {
        let object = cluster.find(kind, &key(&metadata.namespace, &owner.name))?;
        object
            .metadata
            .controller()
            .filter(|owner| owner.kind == wanted)
            .map(|owner| owner.name.as_str())
    };
    match owner.kind.as_str() {
        "ReplicaSet" if cluster.attach.deployment => {
            labels.meta_if("pod_deployment_name", controller_of(Kind::ReplicaSet, "Deployment"));
        }
        "Job" => {
            labels.meta_if("pod_job_name", cluster.attach.job.then_some(owner.name.as_str()));
            if cluster.attach.cronjob {
                labels.meta_if("pod_cronjob_name", controller_of(Kind::Job, "CronJob"));
            }
        }
        _ => {}
    }
    labels
}
