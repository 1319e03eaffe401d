/** A Kubernetes API server, and the programs that make it a cluster of one node. */
import { spawnSync } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { freePort } from '../../runtime/nats/server.ts';
import { eventually } from '../../support/poll.ts';
import { type Machine, NODE_ADDRESS, POD_RANGE, SERVICE_RANGE } from './machine.ts';

const CHART = fileURLToPath(new URL('../../../deploy/helm/skein', import.meta.url));
const CNI_PLUGINS = '/usr/lib/cni';
const START = { timeout: 240_000, interval: 500 };
export const PAUSE_IMAGE = 'localhost/pause:latest';

const areInstalled = (...programs: string[]) =>
  programs.every(
    (name) => spawnSync('sh', ['-c', `PATH=$PATH:/usr/sbin; command -v ${name}`]).status === 0,
  );
export const hasApiServer = areInstalled('helm', 'kubectl', 'etcd', 'kube-apiserver');
export const hasNode =
  areInstalled(
    'kubelet',
    'kube-proxy',
    'kube-scheduler',
    'kube-controller-manager',
    'containerd',
    'runc',
    'nft',
    'ip',
  ) && existsSync(join(CNI_PLUGINS, 'bridge'));

/**
 * Returns its clients, which work in the namespace `desk`. That namespace admits only restricted
 * pods.
 */
export async function startApiServer(machine: Machine) {
  const [client, peer, port] = [
    `http://127.0.0.1:${await freePort()}`,
    `http://127.0.0.1:${await freePort()}`,
    await freePort(),
  ];
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const key = machine.write('accounts.key', privateKey.export({ type: 'sec1', format: 'pem' }));
  machine.start('etcd', {
    'data-dir': join(machine.directory, 'etcd'),
    'listen-client-urls': client,
    'advertise-client-urls': client,
    'listen-peer-urls': peer,
  });
  machine.start('kube-apiserver', {
    'etcd-servers': client,
    'bind-address': '127.0.0.1',
    'advertise-address': '127.0.0.1',
    'secure-port': port,
    'endpoint-reconciler-type': 'none',
    'cert-dir': join(machine.directory, 'certificates'),
    'token-auth-file': machine.write('tokens.csv', 'test,admin,admin,system:masters\n'),
    'service-cluster-ip-range': SERVICE_RANGE,
    'service-account-issuer': 'test',
    'service-account-key-file': key,
    'service-account-signing-key-file': key,
    'kubelet-preferred-address-types': 'InternalIP',
    'disable-admission-plugins': 'ServiceAccount', // no controller creates the default account
  });

  const kubeconfig = machine.write('kubeconfig', {
    clusters: [
      {
        name: 'test',
        cluster: { server: `https://127.0.0.1:${port}`, 'insecure-skip-tls-verify': true },
      },
    ],
    users: [{ name: 'test', user: { token: 'test' } }],
    contexts: [{ name: 'test', context: { cluster: 'test', user: 'test', namespace: 'desk' } }],
    'current-context': 'test',
  });
  const kubectl = (...args: string[]) =>
    machine.run('kubectl', `--kubeconfig=${kubeconfig}`, ...args);
  const create = (object: object, ...flags: string[]) =>
    kubectl('create', '-f', machine.write('object.json', object), ...flags);
  await eventually(() => kubectl('get', 'namespace', 'default'), START);
  const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
  await create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'desk', labels } });

  return {
    kubeconfig,
    kubectl,
    create,
    list: async (kind: string) => JSON.parse(await kubectl('get', kind, '--output=json')).items,
    /** Installs or upgrades the chart, and keeps the earlier values. */
    install: (...values: string[]) =>
      machine.run(
        'helm',
        'upgrade',
        '--install',
        'desk',
        CHART,
        `--kubeconfig=${kubeconfig}`,
        '--reuse-values',
        `--set=${values.join()}`,
      ),
  };
}

/**
 * Joins a private machine to its API server. `images` are the archives to import, among them
 * `PAUSE_IMAGE`.
 */
export async function joinNode(machine: Machine, { kubeconfig, kubectl }, images: string[]) {
  await startContainerd(machine);
  for (const archive of images) {
    await machine.run('ctr', '--namespace=k8s.io', 'images', 'import', archive);
  }

  const alone = { kubeconfig, 'leader-elect': 'false', 'secure-port': 0 };
  machine.start('kube-scheduler', alone);
  machine.start('kube-controller-manager', {
    ...alone,
    'flex-volume-plugin-dir': '/var/lib/volume-plugins',
  });
  machine.start('kube-proxy', {
    kubeconfig,
    'proxy-mode': 'nftables',
    // Zero leaves the kernel's settings as they are.
    'conntrack-max-per-core': 0,
    'conntrack-tcp-timeout-established': 0,
    'conntrack-tcp-timeout-close-wait': 0,
  });
  const config = machine.write('kubelet.json', {
    apiVersion: 'kubelet.config.k8s.io/v1beta1',
    kind: 'KubeletConfiguration',
    authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
    authorization: { mode: 'AlwaysAllow' },
    volumePluginDir: '/var/lib/volume-plugins',
    resolvConf: '',
    makeIPTablesUtilChains: false,
    // It controls no resources.
    featureGates: { KubeletInUserNamespace: true },
    failSwapOn: false,
    failCgroupV1: false,
    cgroupsPerQOS: false,
    enforceNodeAllocatable: [],
    oomScoreAdj: 0,
    evictionHard: { 'nodefs.available': '0%', 'imagefs.available': '0%' },
    imageGCHighThresholdPercent: 100,
  });
  machine.start('kubelet', { config, kubeconfig, 'node-ip': NODE_ADDRESS });
  await eventually(() => kubectl('wait', 'node/node', '--for=condition=Ready'), START);
}

async function startContainerd(machine: Machine) {
  const networks = join(machine.directory, 'networks');
  mkdirSync(networks);
  machine.write('networks/pods.conflist', {
    cniVersion: '0.4.0',
    name: 'pods',
    plugins: [
      {
        type: 'bridge',
        bridge: 'pods',
        isGateway: true,
        ipam: { type: 'host-local', subnet: POD_RANGE },
      },
    ],
  });
  const config = `version = 2
root = "${join(machine.directory, 'containerd')}"
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "${PAUSE_IMAGE}"
disable_cgroup = true
disable_apparmor = true
disable_hugetlb_controller = true
restrict_oom_score_adj = true
cni = { bin_dir = "${CNI_PLUGINS}", conf_dir = "${networks}" }
`;
  machine.start('containerd', { config: machine.write('containerd.toml', config) });
  await eventually(() => machine.run('ctr', 'version'), START);
}
