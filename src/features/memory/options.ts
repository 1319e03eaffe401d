/** The options that identify a memory and configure how it is opened. */
import type { memory } from '../../core/contracts/index.ts';
import {
  checkOptions,
  InvalidOptionError,
  is,
  errorMessage,
  type OptionRules,
} from '../../core/kernel/index.ts';
import { withoutNulls } from '../../platform/host-options.ts';
import type { ConflictRules, MemoryConfig } from './core/index.ts';
import type { Bus, Membership, NatsPlace } from '../../core/ports/index.ts';
import type { Envelope, Refusal } from '../../core/protocol/index.ts';
import { type Retention, retentionRule } from '../../runtime/embedded/store/pruning/retention.ts';
import type { Consistency } from './client/consistency.ts';
import { anEmbeddings, aReranker, type Embeddings, type Reranker } from './embedding-options.ts';
import type { EmbeddingAccount } from './io/vectors/embedder.ts';
import type { Similar } from './io/index.ts';
import { checkedRules, guardedMerge, type MergeFunction } from './merge-functions.ts';
import type { Sharing } from './shared/link.ts';
import { aGroup, type ConsensusGroup } from './consensus/consensus-options.ts';
import type { PendingLearnRequest } from './pending-learns.ts';
import { refuseRemovedOptions } from '../../platform/removed-options.ts';

/** The options of `openMemory`. */
export interface MemoryOptions {
  /** The state directory: `<repository>/.skein`, or any other directory. */
  readonly home: string;
  /**
   * The agent that reads and writes, as `agent:<realm>/<name>`. Default: the operating system's
   * user.
   */
  readonly agent?: string;
  /** The realm in the addresses of the host and of the default agent. Default: `memory`. */
  readonly realm?: string;
  /**
   * A host name, for several memories in one state directory. `skein memory --host NAME` selects
   * it.
   */
  readonly host?: string;
  /** Conflict rules, sync interval, discovery, quotas and retention. */
  readonly config?: Partial<Omit<MemoryConfig, 'conflicts'>> & {
    readonly conflicts?: Partial<ConflictRules>;
  };
  /** How long the memory's ledger is kept. It deletes no memories. Default: without a limit. */
  readonly retention?: Retention;
  /**
   * With `machine`, shared scopes sync with the other hosts of this state directory. Default:
   * `none`, or `machine` for a member of a consensus group.
   */
  readonly peers?: 'machine' | 'none';
  /**
   * A NATS server, such as `nats://10.0.0.5:4222`. The agent's instances then sync live on all
   * machines that reach the server and have the same `realm.seed` in their state directory.
   */
  readonly nats?: string | NatsPlace;
  /**
   * How many replicas a read or a write waits for. If too few respond in time, the call rejects
   * with `MemoryRefused`. Default: it waits for none.
   */
  readonly consistency?: Consistency;
  /**
   * Joins a group of replicas that must agree on a memory in the scope `universal` before it can be
   * recalled. The group is stored, so it also applies whenever the memory is opened later, and it
   * cannot be changed. The members connect over `nats`, or else within this state directory.
   */
  readonly consensus?: ConsensusGroup;
  /**
   * A Redis or Valkey server, as `redis://` or `rediss://` URL, through which replicas sync without
   * being open at the same time. Requires `agent`.
   */
  readonly redis?: string;
  /** @internal Shared stores other than `redis`. */
  readonly shared?: Sharing;
  /**
   * @internal Lists a fleet's `ctx.learn` requests that are not stored yet. By default, they are
   *   read from the state directory.
   */
  readonly unlearned?: () => Promise<readonly PendingLearnRequest[]>;
  /**
   * @internal The budget and the halt scopes that limit embedding requests. They are those of the
   *   fleet that owns the memory.
   */
  readonly embeddingLimits?: EmbeddingAccount & { readonly haltScopes: readonly string[] };
  /**
   * A message bus of your own, which also verifies incoming messages. Use it instead of `nats` and
   * `peers`.
   */
  readonly bus?: Bus & Membership & { verify(envelope: Envelope, again: boolean): Refusal | null };
  /**
   * Turns on semantic recall: a local model, an OpenAI-compatible endpoint or an AI SDK model.
   * Default: the `SKEIN_EMBEDDINGS_*` variables, else off.
   */
  readonly embeddings?: Embeddings;
  /** Reranks the best 30 results of a recall. Default: the variable `SKEIN_RERANKER`, else off. */
  readonly reranker?: Reranker;
  /**
   * A semantic search of your own, such as an embedding index. Its results are merged with the
   * keyword results.
   */
  readonly similar?: Similar;
  /**
   * The `yjs` module, which merges concurrent edits of a document. Without it, documents are only
   * replicated.
   */
  readonly yjs?: { mergeUpdatesV2(updates: Uint8Array[]): Uint8Array };
  /**
   * Encrypts the memory at rest. Default: the environment variable `SKEIN_MEMORY_KEY`; no
   * encryption if that is unset.
   */
  readonly passphrase?: string;
  /**
   * The number of idempotency keys that are cached in RAM. It does not limit writes. See
   * `openHost`.
   */
  readonly idempotencyKeysMax?: number;
  /**
   * Called on one replica for each conflict that no rule resolves. Returns the merged text, or a
   * choice such as `{ side: 0 }`. If it fails or returns nothing, the conflict stays open.
   */
  readonly onConflict?: MergeFunction;
  /** Called when a conflict has been resolved. */
  readonly onResolved?: (resolved: memory.Resolved) => void;
  /**
   * Answers the questions that other agents send with `Memory.ask`. Without this callback, a
   * question appears in the result of `buildContext` until it times out.
   */
  readonly onAsked?: (from: string, question: string) => string | Promise<string>;
  /**
   * Called when the memory has stopped permanently, for example because its store is damaged.
   * Default: a process warning. Later calls reject.
   */
  readonly onFailed?: (error: Error) => void;
  /**
   * @internal The memory is open for one short task, so a process that needs it exclusively waits
   *   for it to close.
   */
  readonly brief?: boolean;
  /**
   * @internal Called when another process waits to open the memory. If it is set, `openMemory`
   *   fails at once when the memory is in use, instead of waiting.
   */
  readonly onWanted?: () => void;
}

/** Validated options, with the default conflict rules filled in. */
export type CheckedOptions = Omit<MemoryOptions, 'config'> & {
  readonly config?: Partial<MemoryConfig>;
};

const duration = is.rule(
  'a number of milliseconds',
  (value) => typeof value === 'number' && value >= 0,
);

const CONFIG: OptionRules<MemoryConfig> = {
  defaultScopes: is.shape({
    instant: is.required(is.text),
    episodic: is.text,
    semantic: is.text,
    procedural: is.text,
  }),
  conflicts: is.object, // `checkedRules` checks the rules
  functional: is.listOf(is.string),
  endsUndated: is.boolean,
  hasNamedCollectives: is.boolean,
  trust: is.object,
  ceilings: is.recordOf(is.number(0)),
  operators: is.listOf(is.string),
  region: is.nullable(is.string),
  syncEvery: duration,
  discovery: is.nullable((value, name) =>
    (Array.isArray(value) ? is.listOf(is.text) : is.shape({ domain: is.required(is.text) }))(
      value,
      name,
    ),
  ),
  listeners: is.listOf(is.string),
  askFor: duration,
  handler: is.boolean,
  quota: is.shape({
    operations: is.rule('a number', isNonNegative),
    bytes: is.rule('a number', isNonNegative),
  }),
  retention: is.rule(
    'a number of milliseconds',
    (value) => typeof value === 'number' && !Number.isNaN(value),
  ),
  evictAfter: duration,
  voters: is.listOf(is.text),
  quorum: is.integer(1),
  arbiter: is.oneOf('ledger', 'register'),
};

const aLevel = is.oneOf('local', 'one', 'quorum', 'all');

const RULES: OptionRules<MemoryOptions> = {
  home: is.required(is.path),
  agent: is.text,
  realm: is.text,
  host: is.rule(
    'a name that stays inside the state directory',
    (value) => typeof value === 'string' && isSafeHostName(value),
  ),
  config: is.shape<MemoryConfig>(CONFIG),
  retention: retentionRule,
  peers: is.oneOf('machine', 'none'),
  // `openHost` checks the fields.
  nats: (value, name) => (typeof value === 'string' ? is.text : is.object)(value, name),
  consistency: is.shape<Consistency>({
    read: aLevel,
    write: aLevel,
    timeoutMs: is.integer(1, 30_000),
  }),
  consensus: aGroup,
  // The message omits the URL, which may contain a password.
  redis: (value, name) =>
    isRedisUrl(value) ? null : `"${name}" must be a redis:// or rediss:// URL`,
  shared: is.object,
  unlearned: is.function,
  embeddingLimits: is.object,
  bus: is.object,
  embeddings: anEmbeddings,
  reranker: aReranker,
  similar: is.rule(
    'an object with a method near()',
    (value) => typeof (value as Partial<Similar>).near === 'function',
  ),
  yjs: is.rule(
    'the yjs module',
    (value) => typeof (value as MemoryOptions['yjs'])?.mergeUpdatesV2 === 'function',
  ),
  passphrase: is.string,
  idempotencyKeysMax: is.integer(1),
  onConflict: is.function,
  onResolved: is.function,
  onAsked: is.function,
  onFailed: is.function,
  brief: is.boolean,
  onWanted: is.function,
};

/**
 * Returns a validated copy of the options.
 * @throws InvalidOptionError
 */
export function checkedMemoryOptions(given: MemoryOptions, owner = 'openMemory'): CheckedOptions {
  const checked = withoutNulls(given);
  refuseRemovedOptions(owner, 'memory', checked);
  checkOptions<MemoryOptions>(owner, checked, RULES);
  if (checked.nats !== undefined && (checked.peers === 'none' || checked.bus !== undefined)) {
    throw new InvalidOptionError(
      `${owner}: "nats" cannot be combined with "bus" or with peers: "none"`,
    );
  }
  const { config, onConflict, ...rest } =
    checked.nats === undefined ? checked : { ...checked, peers: 'machine' as const };
  const options = {
    ...rest,
    ...(onConflict === undefined ? {} : { onConflict: guardedMerge(onConflict) }),
  };
  if (config === undefined) return options;
  const { conflicts, ...data } = withoutNulls(config, ['region', 'discovery']);
  const rules =
    conflicts === undefined
      ? {}
      : { conflicts: checkedRules(owner, conflicts), endsUndated: conflicts.belief == null };
  try {
    return { ...options, config: { ...structuredClone(data), ...rules } };
  } catch (cause) {
    throw new InvalidOptionError(`${owner}: "config" must be plain data (${errorMessage(cause)})`, {
      cause,
    });
  }
}

function isRedisUrl(value: unknown): boolean {
  return (
    typeof value === 'string' &&
    /^rediss?:\/\//.test(value) &&
    (URL.parse(value)?.hostname ?? '') !== ''
  );
}

function isNonNegative(value: unknown): boolean {
  return typeof value === 'number' && value >= 0;
}

/** Whether a host name is safe to use in file names within the state directory. */
function isSafeHostName(host: string): boolean {
  return host !== '' && !host.includes('\0') && !host.split('/').includes('..');
}
