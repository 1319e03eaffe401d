/** The inputs that wait in an actor's inbox: messages, and submissions from running activities. */
import type { host } from '../contracts/index.ts';
import type { LocalRequest } from '../ports/index.ts';
import type { Envelope } from '../protocol/index.ts';
import type { Lookup } from './key-lookup.ts';
import type { Acknowledge } from './options.ts';

export class Message {
  readonly kind = 'message';
  readonly envelope: Envelope;
  /** The key of its outbox record, if another actor of this host sent it. */
  readonly outbox: string | null;
  readonly acknowledge: Acknowledge | null;
  /** Its dead letter, if this is a retry. */
  readonly letter: host.DeadLetter | null;
  /**
   * The envelope as it arrived, before fields from other versions of its contract were removed. A
   * dead letter keeps this form.
   */
  readonly received: Envelope;
  /** The lookup of its idempotency key, or null until that lookup has started. */
  lookup: Lookup | null;
  /** The key of the dead letter that is kept in memory until this message is handled. */
  pinned: string | null = null;
  /** True while the message waits for records from the store. */
  isReading = false;

  constructor(
    envelope: Envelope,
    outbox: string | null,
    acknowledge: Acknowledge | null,
    letter: host.DeadLetter | null,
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

/**
 * What running activities report to their actor before they end. If the host reloads first, the
 * caller submits the same submission again.
 */
export interface Submission {
  /** Counts the submissions of this process, so that the host recognises one that keeps failing. */
  readonly number: number;
  readonly actor: string;
  readonly requests: readonly LocalRequest[];
}

/** A submission in the inbox of an actor. */
export interface Submitted extends Submission {
  readonly kind: 'local';
}
