/** The flags with which a command reaches a cluster. */
import type { Flags } from '../../shared/flags.ts';

export const CLUSTER: Flags = {
  store: { type: 'string', value: 'URL', help: 'PostgreSQL database of a cluster', default: 'SKEIN_STORE' },
  nats: { type: 'string', value: 'URL', help: 'NATS servers of a cluster, separated by commas', default: 'SKEIN_NATS' },
};
