/**
 * System-wide contracts for halting and resuming, audit entries, dead letter notices and alerts,
 * and the legacy aliases of contract names. `core/governance` and `core/host` enforce halts.
 */
import type { Static } from 'typebox';
import {
  type Contract,
  builtInContract,
  type RefusalReason,
  REFUSALS,
  Type,
} from '../protocol/index.ts';
import {
  closed,
  Count,
  Key,
  Sha256,
  Signature,
  Span,
  Text,
  Time,
  Identity,
  ShortText,
} from './field-schemas.ts';

const Scope = Type.Object(
  {
    kind: Type.Enum([
      'global',
      'realm',
      'sector',
      'cluster',
      'host',
      'agent',
      'venue',
      'symbol',
      'strategy',
      'client',
    ]),
    /** Empty only if `kind` is `global`. */
    target: Type.String({ maxLength: 256 }),
  },
  closed,
);

const Halt = Type.Object(
  {
    halt_id: Key,
    scope: Scope,
    /**
     * `REDUCING` allows only actions that wind work down, such as closing a trading position.
     * `HALTED` starts no new effects. `KILLED` also ends running ones.
     */
    level: Type.Enum(['REDUCING', 'HALTED', 'KILLED']),
    /** Increments for each scope. A resume for an older epoch has no effect. */
    epoch: Count,
    issued_by: Identity,
    reason: Text,
    /** Where to save state for the post-mortem. */
    preserve_state_to: Type.Optional(Type.String({ minLength: 1, maxLength: 1024 })),
  },
  closed,
);

const Resume = Type.Object(
  {
    halt_id: Key,
    scope: Scope,
    /** The epoch of the halt to end. */
    epoch: Count,
    expires_at: Time,
    /** The percentage of the scope to resume at this stage, such as 10, 50 or 100. */
    stage: Type.Integer({ minimum: 1, maximum: 100 }),
    /**
     * The approvals for the resume, which needs several of the authorized roles to agree. Each role
     * signs with its own key.
     */
    approvals: Type.Array(
      Type.Object({ role: ShortText, signer: Identity, signature: Signature }, closed),
      {
        minItems: 1,
        maxItems: 16,
      },
    ),
  },
  closed,
);

const Entry = Type.Object(
  {
    agent: Identity,
    /** The message type, or an action name that the agent chose. */
    action: ShortText,
    outcome: ShortText,
    policy_hash: Type.Optional(Sha256),
    detail: Text,
    at: Time,
  },
  closed,
);

const reasons = Object.keys(REFUSALS) as RefusalReason[];
const Letter = Type.Object(
  {
    agent: Identity,
    /** The contract of the failed message. */
    contract: ShortText,
    reason: Type.Enum(reasons),
    detail: Text,
    /** The original message in base64. */
    original: Type.String({ maxLength: 262_144, pattern: '^[A-Za-z0-9+/]*={0,2}$' }),
    history: Type.Array(
      Type.Object({ at: Time, reason: Type.Enum(reasons), detail: Text }, closed),
      { maxItems: 16 },
    ),
    waited_ms: Span,
  },
  closed,
);

const Alert = Type.Object(
  {
    /** The name of the alert rule, such as `dead-letters`. */
    rule: ShortText,
    severity: Type.Enum(['page', 'ticket']),
    state: Type.Enum(['firing', 'resolved']),
    /**
     * Prometheus-style labels that distinguish alerts of one rule, such as `{contract="x"}`. Empty
     * if the rule has none.
     */
    labels: Type.String({ maxLength: 512 }),
    detail: Text,
    /** The file and heading of the runbook entry. */
    runbook: Type.String({ maxLength: 512 }),
  },
  closed,
);
export type Alert = Static<typeof Alert>;
/** An alert started firing or was resolved. */
export const AlertEvent: Contract<Alert> = builtInContract('system.event.alert.v1', Alert);

export type HaltRequest = Static<typeof Halt>;
/**
 * Any authorized signer can halt. Halts have no idempotency key, because a redundant halt is safer
 * than one dropped as a duplicate.
 */
export const HaltIntent: Contract<Static<typeof Halt>> = builtInContract(
  'system.intent.halt.v1',
  Halt,
  { signing: 'each' },
);
/** Resuming needs several approvals, and never covers more than the halted scope. */
export const ResumeIntent: Contract<Static<typeof Resume>> = builtInContract(
  'system.intent.resume.v1',
  Resume,
  {
    signing: 'each',
    risk: 'gated',
    ttlMax: 3_600_000,
  },
);
/** An entry of an agent's append-only audit trail. Its alias is `audit.event.<agent>`. */
export const AuditEntry: Contract<Static<typeof Entry>> = builtInContract(
  'system.audit.entry.v1',
  Entry,
  {
    orderingKey: 'agent',
  },
);
/** Announces an agent's dead letter. Its alias is `dlq.<agent>`. */
export const DeadLetterNotice: Contract<Static<typeof Letter>> = builtInContract(
  'system.dlq.letter.v1',
  Letter,
  {
    orderingKey: 'agent',
  },
);

// ---- legacy aliases ----

export interface Alias {
  /** The type of the contract that the alias stands for. */
  readonly type: string;
  /** The agent or domain named in the alias, or null if it names none. */
  readonly about: string | null;
}

const FIXED_ALIASES: Readonly<Record<string, string>> = {
  'system.halt.intent': HaltIntent.type,
  'system.resume.intent': ResumeIntent.type,
};
const AGENT = '([a-z0-9_][a-z0-9_-]{0,127})';
const PER_AGENT_ALIASES: readonly (readonly [form: RegExp, type: string])[] = [
  [new RegExp(`^audit\\.event\\.${AGENT}$`), AuditEntry.type],
  [new RegExp(`^${AGENT}\\.audit$`), AuditEntry.type],
  [new RegExp(`^dlq\\.${AGENT}$`), DeadLetterNotice.type],
  [new RegExp(`^${AGENT}\\.dlq$`), DeadLetterNotice.type],
];

/** Resolves a legacy name to its contract. Returns null if the name is not an alias. */
export function resolveAlias(name: string): Alias | null {
  if (Object.hasOwn(FIXED_ALIASES, name)) return { type: FIXED_ALIASES[name]!, about: null };
  for (const [form, type] of PER_AGENT_ALIASES) {
    const about = form.exec(name)?.[1];
    if (about !== undefined) return { type, about };
  }
  return null;
}

/** The legacy names of a contract. Per-agent names contain the placeholder `<agent>`. */
export function contractAliases(type: string): readonly string[] {
  const fixed = Object.entries(FIXED_ALIASES).flatMap(([name, target]) =>
    target === type ? [name] : [],
  );
  if (type === AuditEntry.type) return ['audit.event.<agent>', '<agent>.audit'];
  return type === DeadLetterNotice.type ? ['dlq.<agent>', '<agent>.dlq'] : fixed;
}
