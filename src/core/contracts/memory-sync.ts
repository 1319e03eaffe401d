/** How replicas of a scope become equal, as hosts say it to each other. What the bytes mean is written in `src/features/memory/core/session.ts`. */
import type { Static } from 'typebox';
import { type Contract, builtInContract, Type } from '../protocol/index.ts';
import { ScopeName } from './memory.ts';
import { closed, Count, Span, Text, Who } from './words.ts';

const Session = Type.Object(
  {
    /** Base 64 of one message of a session, Hello to Pong. */
    bytes: Type.String({ pattern: '^[A-Za-z0-9+/]+={0,2}$', maxLength: 262_144 }),
  },
  closed,
);
const Sync = Type.Object(
  {
    /** Left out: all that both hold. */
    scope: Type.Optional(ScopeName),
    /** `host:<realm>/<host>`; left out: all replicas. */
    peer: Type.Optional(Who),
    /** Reports that a stream to `peer` was opened or closed, and starts no sync. */
    connection: Type.Optional(Type.Enum(['opened', 'closed'])),
  },
  closed,
);
const Synced = Type.Object(
  {
    peer: Who,
    scope: ScopeName,
    /** clean: one side at most had something new; merged: both had. */
    outcome: Type.Enum(['clean', 'merged', 'refused', 'unequal']),
    /** For people; empty where both are equal now. */
    detail: Text,
    /** Operations. */
    received: Count,
    sent: Count,
    /** Open in this scope. */
    conflicts: Count,
    took: Span,
  },
  closed,
);
export type Synced = Static<typeof Synced>;

export const SessionEvent: Contract<Static<typeof Session>> = builtInContract('memory.event.session.v1', Session, {
  durability: 'ephemeral',
  journal: 'none',
  signing: 'session',
});
export const SyncIntent: Contract<Static<typeof Sync>> = builtInContract('memory.intent.sync.v1', Sync);
export const SyncedEvent: Contract<Synced> = builtInContract('memory.event.synced.v1', Synced, {
  durability: 'ephemeral',
  journal: 'window',
});
