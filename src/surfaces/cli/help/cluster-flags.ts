/** The flags with which a command reaches a cluster. */
import type { Flags } from '../../shared/flags.ts';

export const CLUSTER: Flags = {
  store: { type: 'string', value: 'URL', help: 'PostgreSQL database of a cluster', default: 'SKEIN_STORE' },
  nats: { type: 'string', value: 'URL', help: 'NATS servers of a cluster, separated by commas', default: 'SKEIN_NATS' },
  'region-store': {
    type: 'string',
    multiple: true,
    value: 'REGION=URL',
    help: "PostgreSQL database of a region's partitions",
    default: 'SKEIN_REGION_STORES',
  },
};

/** For the commands that cover every fleet of a cluster's database. */
export const ON_CLUSTER: Flags = {
  ...CLUSTER,
  local: { type: 'boolean', help: 'Work on the state directory, even if it is the home of a cluster node' },
};

/** For the commands that cover one fleet of a cluster. */
export const ON_CLUSTER_FLEET: Flags = {
  ...ON_CLUSTER,
  fleet: { type: 'string', value: 'NAME', help: 'Fleet of a cluster', default: 'the only one' },
};

/** The flags with which `skein cancel` can only mean a message of a fleet, and not a task of a run. */
export const MESSAGE_ONLY_FLAGS: readonly string[] = ['all', 'user', 'fleet', 'home', ...Object.keys(CLUSTER)];
