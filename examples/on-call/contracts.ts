/** The messages of the on-call fleet. */
import { type DataOf, defineContract, Type } from 'skein/fleet';

const text = Type.String({ minLength: 1, maxLength: 200 });
const commit = Type.String({ pattern: '^[0-9a-f]{40}$' });
const feature = Type.String({ pattern: '^[a-z]+$' });
const alert = Type.Object({
  id: Type.String({ pattern: '^[a-z][a-z0-9-]{0,39}$' }),
  domain: text,
  symptom: text,
});

/** The alerts of one domain are handled in order, so each can use what the last one taught. */
export const Alert = defineContract('ops.event.alert.v1', alert, { orderingKey: 'domain' });
export const Diagnose = defineContract('ops.intent.diagnose.v1', alert, {
  result: Type.Object({ feature, shard: text }),
});
/** Asks a gateway whether a feature fails there. */
export const Probe = defineContract('ops.intent.probe.v1', Type.Object({ feature }), {
  result: Type.Boolean(),
});
/** Makes the gateways serve a feature from a commit, or turns it off. */
export const Switch = defineContract(
  'ops.intent.switch.v1',
  Type.Object({ feature, commit: Type.Union([commit, Type.Null()]) }),
);
export const Release = defineContract('ops.intent.release.v1', Type.Object({ feature, commit }));
export const Closed = defineContract(
  'ops.event.closed.v1',
  Type.Object({
    id: text,
    shard: text,
    outcome: Type.Enum(['fixed', 'fixed from memory', 'false alarm']),
  }),
);

export type Switch = DataOf<typeof Switch>;
export type Closed = DataOf<typeof Closed>;
