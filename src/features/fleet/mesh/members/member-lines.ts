/**
 * Defines and validates the JSON lines on a fleet's member socket, over which other processes join
 * its mesh. design/formats/member-protocol.md describes all but those that only `joinMesh` uses.
 */
import { findInexactNumber } from '../../../../core/kernel/exact-json.ts';
import {
  checkOptions,
  InvalidDataError,
  is,
  isPlainObject,
  type Json,
  type OptionRule,
  type OptionRules,
} from '../../../../core/kernel/index.ts';
import { someLabels } from '../../engine/definition/member-rules.ts';
import type { ConflictType, Frame } from '../core/index.ts';
import type { PresentedKey, RequestFields, SignedStatement } from '../../keys/statement.ts';

/** The version of the protocol between `joinMesh` and a fleet. */
export const FRAMES_VERSION = 1;
/** The limit on the contracts and labels of a member on another machine. */
export const DECLARATION_CHARS_MAX = 4_096;

type Names = readonly string[];

/**
 * Adds members. `actions` lists the contract types that they act on, and `offers` those that they
 * answer in a gather.
 */
export interface JoinLine {
  readonly type: 'join';
  readonly members: Names;
  readonly actions?: Names;
  readonly offers?: Names;
  /** The `resultHash` of each offered contract that has one. */
  readonly results?: Names;
  readonly labels?: Readonly<Record<string, string>>;
  readonly idempotent?: boolean;
}

/**
 * A member's progress in one execution (`run`) of a coordinated action. `at` is a time in
 * milliseconds since the Unix epoch.
 */
export type ReportLine = { readonly run: string; readonly member: string } & (
  | { readonly type: 'prepared' | 'aborted' | 'missed' }
  | { readonly type: 'committed'; readonly at: number }
  | {
      readonly type: 'failed';
      readonly error: string;
      readonly at?: number;
      readonly conflict?: ConflictType;
    }
);

/**
 * Asks for the node's time and a lease. `sent` is on the client's monotonic clock, and the rest is
 * what it has measured.
 */
export interface PingLine {
  readonly type: 'ping';
  readonly sent: number;
  readonly roundTripMs?: number;
  readonly offsetMs?: number;
  readonly boundMs?: number;
}

export interface SpendLine {
  readonly type: 'spend';
  readonly id: string;
  readonly key?: string;
  readonly ticket?: string;
  readonly tokens?: number;
  readonly usd?: number;
}

/** Presents the connection's key, in a `possession` statement. */
export type KeyLine = PresentedKey & { readonly type: 'key' };

/** Signed answers or commits. `values` has the JSON text of each answer. */
export type SignedLine = SignedStatement & {
  readonly type: 'signed';
  readonly values?: readonly string[];
};

/**
 * A line from a client to the fleet. Only `joinMesh` sends `hello` and `frame`, which wraps an
 * internal message of the mesh.
 */
export type ClientLine =
  | JoinLine
  | ReportLine
  | { readonly type: 'all-prepared'; readonly run: string; readonly members: Names }
  | { readonly type: 'leave'; readonly members: Names }
  | {
      readonly type: 'answer';
      readonly call: number;
      readonly value?: Json;
      readonly error?: string;
    }
  | SpendLine
  | { readonly type: 'admit'; readonly token: string; readonly keys?: Names }
  | PingLine
  | { readonly type: 'identify' }
  | KeyLine
  | SignedLine
  | { readonly type: 'hello'; readonly version: number; readonly host: string }
  | { readonly type: 'frame'; readonly frame: Frame };

/** Asks members to answer the gather `id`. Each `answer` line repeats the `call` number. */
export interface AskLine extends Partial<RequestFields> {
  readonly type: 'ask';
  readonly id: string;
  readonly contract: string;
  readonly payload: Json;
  readonly ticket?: string | undefined;
  readonly calls: { readonly call: number; readonly member: string }[];
}

/** A line from the fleet to a client. */
export type NodeLine =
  | { readonly type: 'spent'; readonly key: string }
  | { readonly type: 'joined'; readonly members: Names }
  | {
      readonly type: 'error';
      readonly code: string;
      readonly message: string;
      readonly members?: Names;
      readonly key?: string | undefined;
    }
  | { readonly type: 'challenge'; readonly fleet: string; readonly nonce: string }
  | { readonly type: 'identified'; readonly key: string }
  | { readonly type: 'admitted'; readonly leaseMs: number }
  | { readonly type: 'pong'; readonly sent: number; readonly at: number; readonly leaseMs: number }
  | ({
      readonly type: 'prepare';
      readonly run: string;
      readonly id: string;
      readonly contract: string;
      readonly payload: Json;
      readonly members: Names;
      readonly at: number | null;
      readonly ticket?: string | undefined;
    } & Partial<RequestFields>)
  | { readonly type: 'commit'; readonly run: string; readonly members: Names; readonly at: number }
  | {
      readonly type: 'abort' | 'veto';
      readonly run: string;
      readonly members: Names;
      readonly reason: string;
    }
  | AskLine
  | { readonly type: 'cancel'; readonly call: number }
  | {
      readonly type: 'welcome';
      readonly labels: Readonly<Record<string, string>>;
      readonly reserved: Names;
    }
  | { readonly type: 'frame'; readonly frame: Frame };

export const aMemberName: OptionRule = is.matching(
  /^[A-Za-z0-9][\w.-]{0,127}$/,
  'at most 128 letters, digits, ".", "_" and "-", starting with a letter or digit',
);
export const someMemberNames: OptionRule = is.listOf(aMemberName, 1);
export const aContractType: OptionRule = is.matching(
  /^[a-z][a-z0-9-]*\.[a-z]+\.[a-z][a-z0-9-]*\.v\d{1,9}$/,
  'the type of a contract, such as app.intent.switch.v1',
);
export const aConflictType: OptionRule = is.oneOf(
  'CONTEXT_DIVERGENCE',
  'DATA_CONTRADICTION',
  'TEMPORAL_PARADOX',
  'CAPABILITY_MISMATCH',
  'HASH_MISMATCH',
);
/** Validates labels, and also accepts an empty object. */
export const anyLabels: OptionRule = (value, name) =>
  isPlainObject(value) && Object.keys(value).length === 0 ? null : someLabels(value, name);

const report = { run: is.required(is.text), member: is.required(is.text) };
// These fields are validated with their signature.
const signed = { key: is.anything, text: is.anything, signature: is.anything };
const RULES: Readonly<Record<ClientLine['type'], OptionRules>> = {
  join: {
    members: is.required(someMemberNames),
    actions: is.listOf(aContractType),
    offers: is.listOf(aContractType),
    results: is.listOf(is.matching(/^[0-9a-f]{16}$/, '16 lower-case hexadecimal digits')),
    labels: anyLabels,
    idempotent: is.boolean,
  },
  leave: { members: is.required(someMemberNames) },
  prepared: report,
  'all-prepared': { run: report.run, members: is.required(is.listOf(is.text)) },
  aborted: report,
  missed: report,
  committed: { ...report, at: is.required(is.number(0, 1e15)) },
  failed: {
    ...report,
    error: is.required(is.string),
    at: is.number(0, 1e15),
    conflict: aConflictType,
  },
  answer: { call: is.required(is.integer(0)), value: is.anything, error: is.string },
  spend: {
    id: is.required(is.matching(/^[^\p{C}]{1,256}$/u, 'the id of a prepare or ask line')),
    key: is.matching(/^[\w-]{1,64}$/, '1 to 64 letters, digits, hyphens and underscores'),
    ticket: is.text,
    tokens: is.integer(0, 1e15),
    usd: is.number(0, 1e15),
  },
  identify: {},
  key: { ...signed, rotations: is.anything, temporary: is.anything },
  signed: { ...signed, values: is.listOf(is.string) },
  admit: { token: is.required(is.text), keys: is.listOf(is.text) },
  ping: {
    sent: is.required(is.number(-1e15, 1e15)),
    roundTripMs: is.number(0, 1e15),
    offsetMs: is.number(-1e15, 1e15),
    boundMs: is.number(0, 1e15),
  },
  hello: { version: is.required(is.oneOf(FRAMES_VERSION)), host: is.required(is.text) },
  frame: { frame: is.required(is.object) },
};

/** Throws an error that says what is wrong with the line. */
export function parseClientLine(text: string): ClientLine {
  const line: unknown = JSON.parse(text);
  const { type, ...fields } = isPlainObject(line) ? line : { type: undefined };
  // These two are long, and their own fields hold no numbers.
  const inexact = type === 'signed' || type === 'all-prepared' ? null : findInexactNumber(text);
  if (inexact !== null) throw new RangeError(inexact);
  if (typeof type !== 'string' || !Object.hasOwn(RULES, type)) {
    throw new InvalidDataError(
      'a line must be an object whose "type" is join, leave, prepared, committed, failed, missed, aborted, spend, answer, identify, key or signed',
    );
  }
  checkOptions(type, fields, RULES[type as ClientLine['type']]);
  return line as ClientLine;
}

/**
 * Returns those of `names` that a joined member may not use: the names of the fleet's agents and of
 * their instances.
 */
export function reservedAmong(names: Names, agents: Names): string[] {
  return names.filter((name) => agents.includes(name.replace(/\.\d+$/, '')));
}

export function nameTakenMessage(names: readonly string[]): string {
  const more = names.length > 1 ? ` (and ${names.length - 1} more)` : '';
  return `the name ${names[0]}${more} is taken by an agent of the fleet or by another member of this node, or belongs to a key`;
}
