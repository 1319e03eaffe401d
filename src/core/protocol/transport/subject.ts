/**
 * Parses and builds bus subjects, the addresses to which the message bus delivers. They differ from
 * names such as `agent:<realm>/<path>`, which identify a sender or receiver but not its location.
 *
 *   sk.<realm>.h.<host>                                    one host
 *   sk.<realm>.g.<group>                                   every member of the group
 *   sk.<realm>.t.<domain>.<kind>.<name>.v<N>.<bucket>      every subscriber of the bucket, which the sender chooses
 *   sk.<realm>.q.<pool>                                    one of the pool's competing members
 *   sk.<realm>.c                                           control
 *
 * A *topic* carries the messages of one contract, and is partitioned into 64 *buckets*. A topic
 * subject without a bucket stands for all of them.
 */
import { assert } from '../../kernel/index.ts';

export const TOPIC_BUCKETS = 64;

export type SubjectKind = 'host' | 'group' | 'topic' | 'pool' | 'control';

export interface Subject {
  readonly kind: SubjectKind;
  readonly realm: string;
  /**
   * The host, group or pool. For a topic, its contract `domain.kind.name.vN`. Empty for control.
   */
  readonly name: string;
  /** Null unless the subject is one bucket of a topic. */
  readonly bucket: number | null;
}

// One segment of a subject, restricted to characters that no transport needs to escape.
const TOKEN = /^[A-Za-z0-9_-]{1,64}$/;
const NAMED = /^sk\.([A-Za-z0-9_-]{1,64})\.([hgq])\.([A-Za-z0-9_-]{1,64})$/;
const TOPIC =
  /^sk\.([A-Za-z0-9_-]{1,64})\.t\.([a-z][a-z0-9-]*\.[a-z]+\.[a-z][a-z0-9-]*\.v[1-9][0-9]*)(?:\.([0-9]|[1-5][0-9]|6[0-3]))?$/;
const CONTROL = /^sk\.([A-Za-z0-9_-]{1,64})\.c$/;
const KINDS = { h: 'host', g: 'group', q: 'pool' } as const;
const LETTERS = { host: 'h', group: 'g', pool: 'q' } as const;

/** Whether the text is a valid subject segment, and so a valid realm or host name. */
export function isToken(text: unknown): boolean {
  return typeof text === 'string' && TOKEN.test(text);
}

/** Returns null if the text is not a subject, for example if it is an agent's name. */
export function parseSubject(text: string): Subject | null {
  const named = NAMED.exec(text);
  if (named !== null) {
    return { kind: KINDS[named[2] as 'h'], realm: named[1]!, name: named[3]!, bucket: null };
  }
  const topic = TOPIC.exec(text);
  if (topic !== null) {
    const bucket = topic[3] === undefined ? null : Number(topic[3]);
    return { kind: 'topic', realm: topic[1]!, name: topic[2]!, bucket };
  }
  const control = CONTROL.exec(text);
  return control === null ? null : { kind: 'control', realm: control[1]!, name: '', bucket: null };
}

export function formatSubject(
  realm: string,
  kind: 'host' | 'group' | 'pool',
  name: string,
): string {
  for (const token of [realm, name]) {
    assert(
      TOKEN.test(token),
      `"${token}" cannot be part of a subject: use 1 to 64 letters, digits, _ or -`,
    );
  }
  return `sk.${realm}.${LETTERS[kind]}.${name}`;
}
