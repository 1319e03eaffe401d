/** What waits in the inbox of an actor. */
import type { LocalRequest } from '../ports/index.ts';
import type { Envelope } from '../protocol/index.ts';
import type { Lookup } from './key-lookup.ts';
import type { Acknowledge } from './options.ts';

export class Message {
  readonly kind = 'message';
  readonly envelope: Envelope;
  /** Its record, when it is from one room of this host to another. */
  readonly outbox: string | null;
  readonly acknowledge: Acknowledge | null;
  /** The dead letter that it was until a person asked for it again. */
  readonly letter: string | null;
  /** As it came, with what another version of its contract adds: a dead letter keeps that until this host knows it. */
  readonly received: Envelope;
  /** Its idempotency key, once the lookup has started. */
  lookup: Lookup | null;

  constructor(
    envelope: Envelope,
    outbox: string | null,
    acknowledge: Acknowledge | null,
    letter: string | null,
    received: Envelope = envelope,
    lookup: Lookup | null = null,
  ) {
    this.envelope = envelope;
    this.received = received;
    this.outbox = outbox;
    this.acknowledge = acknowledge;
    this.letter = letter;
    this.lookup = lookup;
  }
}

/** Requests of running activities to their actor. The caller offers the same submission again after a reload. */
export interface Submission {
  /** Counts the submissions of this process, so that the host recognises one that keeps failing. */
  readonly number: number;
  readonly room: string;
  readonly requests: readonly LocalRequest[];
}

/** A submission in the inbox of an actor. */
export interface Submitted extends Submission {
  readonly kind: 'local';
}
