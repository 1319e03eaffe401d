/**
 * Contracts for synchronizing the replicas of a memory scope between hosts.
 * `src/features/memory/core/sync/sync-session.ts` defines the binary protocol that they carry.
 */
import type { Static } from 'typebox';
import { type Contract, builtInContract, Type } from '../protocol/index.ts';
import { ScopeName } from './memory.ts';
import { closed, Count, Span, Text, Identity } from './field-schemas.ts';

const Session = Type.Object(
  {
    /** One message of the binary sync protocol, in base64. */
    bytes: Type.String({ pattern: '^[A-Za-z0-9+/]+={0,2}$', maxLength: 262_144 }),
  },
  closed,
);
const Sync = Type.Object(
  {
    /** Default: every scope that both hosts replicate. */
    scope: Type.Optional(ScopeName),
    /** The peer as `host:<realm>/<host>`. Default: all replicas. */
    peer: Type.Optional(Identity),
    /** Reports that a stream to `peer` was opened or closed, and starts no sync. */
    connection: Type.Optional(Type.Enum(['opened', 'closed'])),
  },
  closed,
);
const Synced = Type.Object(
  {
    peer: Identity,
    scope: ScopeName,
    /** `clean`: at most one side had new operations. `merged`: both had. */
    outcome: Type.Enum(['clean', 'merged', 'refused', 'unequal']),
    /** A readable explanation. Empty if the replicas are now equal. */
    detail: Text,
    /** The numbers of operations received and sent. */
    received: Count,
    sent: Count,
    /** The number of unresolved conflicts in this scope. */
    conflicts: Count,
    took: Span,
  },
  closed,
);
export type Synced = Static<typeof Synced>;

export const SessionEvent: Contract<Static<typeof Session>> = builtInContract(
  'memory.event.session.v1',
  Session,
  {
    durability: 'ephemeral',
    journal: 'none',
    signing: 'session',
  },
);
export const SyncIntent: Contract<Static<typeof Sync>> = builtInContract(
  'memory.intent.sync.v1',
  Sync,
);
export const SyncedEvent: Contract<Synced> = builtInContract('memory.event.synced.v1', Synced, {
  durability: 'ephemeral',
  journal: 'window',
});
