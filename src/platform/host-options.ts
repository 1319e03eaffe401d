/** The options of `openHost`, and their validation. */
import type { RefusedInput } from '../core/host/index.ts';
import type { StoreError } from '../core/ports/store.ts';
import type { Alert } from '../core/governance/index.ts';
import type { GateRule } from '../core/host/index.ts';
import {
  checkOptions,
  InvalidOptionError,
  is,
  errorMessage,
  type OptionRules,
  SkeinError,
} from '../core/kernel/index.ts';
import type { Bus, Gate, Membership, NatsPlace, Actor, Telemetry } from '../core/ports/index.ts';
import { aContract, type Contract, type Envelope, type Refusal } from '../core/protocol/index.ts';
import type { HaltRegister, MachineBus } from '../runtime/embedded/index.ts';
import { retentionRule, type Retention } from '../runtime/embedded/store/pruning/retention.ts';
import type { HostBackend } from './host-backend.ts';
import type { HostCommands } from './host-commands.ts';
import type { OpenHost } from './host-handle.ts';
import type {
  ActivitiesOptions,
  Permit,
  RecordWrite,
  SqliteStore,
  Store,
} from './public-shapes.ts';
import type { Problem } from './types.ts';

/** Options of {@link openHost}. */
export interface HostOptions {
  /** Namespace of the hosts that belong together: 1 to 64 letters, digits, `_` or `-`. */
  readonly realm: string;
  /**
   * Name of the host, unique in its realm. The host id is derived from it; a name of 12 hexadecimal
   * digits is used as the id.
   */
  readonly name: string;
  /**
   * Factories of the host's actors. They are called again each time the host loads or reloads its
   * state.
   */
  readonly rooms: readonly (() => Actor)[];
  /**
   * State directory, shared by the hosts of one machine: usually `<repository>/.skein`. Default: a
   * temporary directory that `close` removes.
   */
  readonly home?: string;
  /** Replaces the machine's wall clock and monotonic clock, both in milliseconds. */
  readonly clocks?: { readonly wall: () => number; readonly monotonic: () => number };
  /** Name of the host's ledger in `skein verify --all`. Default: `host/<realm>/<name>`. */
  readonly label?: string;
  /** Directory for this host's own files. Default: `<home>/hosts/<id>`. */
  readonly directory?: string;
  /**
   * A NATS server, such as `nats://10.0.0.5:4222`. The realm then spans all machines that reach the
   * server and have the same `realm.seed` in their state directory. Requires `home`.
   */
  readonly nats?: string | NatsPlace;
  /**
   * `machine` connects to the other hosts of the realm in the same state directory; `none` joins no
   * bus. Default: `machine` if `home` is given, otherwise `none`.
   */
  readonly peers?: 'machine' | 'none';
  /**
   * A bus of your own, which also verifies incoming messages. Use it instead of `nats` and `peers`.
   */
  readonly bus?: Bus & Membership & Pick<MachineBus, 'verify'>;
  /**
   * Contracts of messages that the actors only send. Built-in contracts and those that the actors
   * receive are known already.
   */
  readonly contracts?: readonly Contract[];
  /**
   * The functions that perform side effects for the actors. Without `exec`, programs run as
   * children of this process.
   */
  readonly activities?: Partial<ActivitiesOptions>;
  /**
   * Rules that allow activities and messages. A message needs a rule only if its contract requires
   * a policy decision. An active policy can forbid what the rules allow, or permit more. Everything
   * else is denied.
   */
  readonly rules?: readonly HostRule[];
  /**
   * Builds a custom policy gate. The function receives `own`, the gate that applies `rules`. With
   * `null`, only `rules` apply. Default: the active policy of the state directory.
   */
  readonly policy?: ((own: Gate) => Gate) | null;
  /** @internal Wraps the gate that `policy` selects. */
  readonly wrapGate?: (gate: Gate, home: string) => Gate;
  /**
   * @internal Extends the bus with further connections. `wrap` returns the extended bus. `carries`
   *   tells whether a message arrived over those connections, in which case it needs no signature.
   *   The overlay is closed with the host.
   */
  readonly overlay?: {
    wrap(bus: Bus & Membership): Bus & Membership;
    carries(envelope: Envelope): boolean;
    close(): void;
  };
  /** @internal A further check of each incoming message, before it is journaled. */
  readonly screen?: (envelope: Envelope) => Refusal | null;
  /** @internal Keeps the host's data elsewhere than in its directory. */
  readonly backend?: HostBackend;
  /**
   * An open halt record (the log of signed halt orders) to use instead of `<home>/halt.db`. The
   * caller must then acknowledge halts and close the record.
   */
  readonly halts?: HaltRegister;
  /**
   * Halt scopes that stop this host, in addition to `global`, `host/<realm>/<name>` and
   * `host/<id>`.
   */
  readonly scopes?: readonly string[];
  /**
   * @internal The halt scopes that this host's activities can have. They are announced in advance,
   *   so that a halt of such a scope is not reported as unknown while no matching activity is
   *   running.
   */
  readonly activityScopes?: readonly string[];
  /**
   * A last check of each activity, after policy and halts: returns a refusal, or `null` to allow
   * it. If it throws, the activity is denied.
   */
  readonly permit?: Permit;
  /**
   * How many idempotency keys are cached in memory. The default and the maximum is 16,384. This
   * does not limit the number of messages, because other keys are looked up on disk.
   */
  readonly idempotencyKeysMax?: number;
  /** Receives every measurement that the host takes. */
  readonly telemetry?: Telemetry;
  /**
   * Deletes history that is older than `maxAgeMs` while the host runs, as `skein prune` does.
   * Default: history is kept.
   */
  readonly retention?: Retention;
  /**
   * Whether a host with a full disk rejects messages and queries until space is available again,
   * instead of stopping. Default: `true`, or `false` if `onFailed` is given.
   */
  readonly waitsForSpace?: boolean;
  /**
   * @internal Called for each failed commit, with the input that the store has refused if that is
   *   known.
   */
  readonly onStoreFailed?: (error: StoreError, refused: RefusedInput | null) => void;
  /** Journals every input, whatever its contract specifies. Default: `false`. */
  readonly record?: boolean;
  /**
   * Keeps no journal, so the host cannot be replayed. Use it when data deleted from records must
   * not survive in journaled inputs.
   */
  readonly unjournaled?: true;
  /**
   * Encrypts records and ledger bodies with AES-256-GCM, with one key per table, and turns the
   * journal off. The ledger can be verified without the passphrase. Only a new host can be given
   * one. Blobs that activities store are not encrypted.
   */
  readonly passphrase?: string;
  /** Wraps the store, for example to encrypt it with your own keys. */
  readonly seal?: (store: SqliteStore) => Store;
  /** Called when an alert fires or resolves. The ledger records it too. */
  readonly onAlert?: (alert: Alert) => void;
  /**
   * Returns additional commands for the host to serve on its command socket. `say` sends a message
   * to the host's actors.
   */
  readonly commands?: (say: OpenHost['say']) => HostCommands;
  /**
   * Called after each durable commit. `loaded` is true when the host has just loaded its state:
   * `writes` is then the complete state, and replaces all earlier writes.
   */
  readonly onCommitted?: (writes: readonly RecordWrite[], loaded: boolean) => void;
  /**
   * Called when the host has stopped permanently, for example because its store is damaged.
   * Default: a process warning. In both cases later calls reject.
   */
  readonly onFailed?: (error: Error) => void;
}

/**
 * A rule in {@link HostOptions.rules}. By default it allows the named message or activity for this
 * host's own actors.
 */
export type HostRule = Pick<GateRule, 'kind' | 'name'> & Partial<GateRule>;

const NATS = is.shape<NatsPlace>({
  servers: is.required(is.text),
  token: is.string,
  user: is.string,
  password: is.string,
  tls: is.shape({ ca: is.path, certificate: is.path, key: is.path }),
  creds: is.path,
  nkey: is.path,
  copies: is.integer(1, 5),
});

const RULE = is.shape<HostRule>({
  kind: is.required(is.text),
  name: is.required(is.string),
  principal: is.string,
  verdict: is.oneOf('allow', 'deny'),
  reason: is.string,
});

const ACTIVITY_RULES: OptionRules<ActivitiesOptions> = {
  table: is.object,
  exec: is.anything,
  blobs: is.object,
  pure: is.object,
  atOnce: is.recordOf(
    is.rule('a number of at least 1', (value) => typeof value === 'number' && value >= 1),
  ),
  isUrgent: is.function,
  now: is.function,
  graceMs: is.number(0),
  resultBytesMax: is.integer(1),
};
const ACTIVITIES = is.shape<ActivitiesOptions>(ACTIVITY_RULES);

/**
 * Picks the known activity options for validation. Unknown ones are tolerated, because a run passes
 * an object with extra fields.
 */
function knownActivityOptions(given: object): object {
  return Object.fromEntries(
    Object.entries(given).filter(([key]) => Object.hasOwn(ACTIVITY_RULES, key)),
  );
}

export const HOST_RULES: OptionRules<HostOptions> = {
  realm: is.anything, // `openHost` checks `realm`, `name` and `rooms` itself
  name: is.anything,
  rooms: is.anything,
  home: is.path,
  label: is.text,
  clocks: is.object,
  directory: is.path,
  nats: (value, name) => (typeof value === 'string' ? is.text : NATS)(value, name),
  peers: is.oneOf('machine', 'none'),
  bus: is.object,
  contracts: is.listOf(aContract),
  activities: (value, name) =>
    is.object(value, name) ?? ACTIVITIES(knownActivityOptions(value as object), name),
  rules: is.listOf(RULE, 0, 1000),
  policy: is.nullable(is.function),
  wrapGate: is.function,
  backend: is.object,
  overlay: is.object,
  screen: is.function,
  halts: is.object,
  scopes: is.listOf(is.string),
  activityScopes: is.listOf(is.string),
  permit: is.function,
  idempotencyKeysMax: is.integer(1),
  retention: retentionRule,
  waitsForSpace: is.boolean,
  onStoreFailed: is.function,
  telemetry: is.rule(
    'an object with a method measure()',
    (value) => typeof (value as Partial<Telemetry>).measure === 'function',
  ),
  record: is.boolean,
  unjournaled: is.boolean,
  passphrase: is.string,
  seal: is.function,
  onAlert: is.function,
  commands: is.function,
  onCommitted: is.function,
  onFailed: is.function,
};

/**
 * Validates the options and returns a copy. Lists are copied too, so the caller's later changes
 * have no effect. An option that is null counts as absent, except `policy`.
 *
 * @throws InvalidOptionError
 */
export function checkedHostOptions<T extends object>(given: T, rules: OptionRules<T>): T {
  const options = withoutNulls(given, ['policy']);
  checkOptions<T>('openHost', options, rules);
  return Object.fromEntries(
    Object.entries(options).map(([key, value]) => [
      key,
      Array.isArray(value) ? [...(value as unknown[])] : value,
    ]),
  ) as unknown as T;
}

/**
 * Returns a shallow copy without the options that are null or undefined. A non-object is returned
 * for `checkOptions` to report.
 */
export function withoutNulls<T>(options: T, except: readonly string[] = []): T {
  if (typeof options !== 'object' || options === null || Array.isArray(options)) return options;
  const keys: string[] = [];
  for (const key in options) keys.push(key); // inherited options count too
  const read = (key: string): unknown => {
    try {
      return (options as Record<string, unknown>)[key];
    } catch (cause) {
      throw new InvalidOptionError(`the option "${key}" cannot be read (${errorMessage(cause)})`, {
        cause,
      });
    }
  };
  const entries = keys.map((key) => [key, read(key)] as const);
  return Object.fromEntries(
    entries.filter(
      ([key, value]) => value !== undefined && (value !== null || except.includes(key)),
    ),
  ) as T;
}

/**
 * A host cannot open because of its options or its state directory. The message states the cause
 * and the fix.
 */
export class CannotStart extends SkeinError {
  override readonly name = 'CannotStart';
  /** The same error in structured form, or `null` if there is only the message. */
  readonly problem: Problem | null;

  constructor(why: string | Problem, options?: ErrorOptions) {
    super(
      'cannot-start',
      typeof why === 'string' ? why : [why.what, ...why.details, why.next].join('; '),
      options,
    );
    this.problem = typeof why === 'string' ? null : why;
  }
}
