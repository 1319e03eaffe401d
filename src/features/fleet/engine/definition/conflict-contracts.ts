/** The built-in contracts with which a mesh resolves and escalates its members' conflicts. */
import { type Contract, defineContract, Type } from '../../../../core/protocol/index.ts';

/** What a member that acts on `Resolve` is told about its conflict. */
export interface ReportedConflict {
  /** The type that it passed to `ctx.conflict`, such as `DATA_CONTRADICTION`. */
  readonly type: string;
  /** The usual remedy for that type, such as `provenance-trace`. */
  readonly strategy: string;
  /** The type of the contract of the action that it rejected. */
  readonly action: string;
  /** The id of that action. */
  readonly operation: string;
}

/** What a person or agent that offers `Escalation` is asked about. */
export interface EscalatedConflict extends Omit<ReportedConflict, 'strategy'> {
  /** The names of the quarantined members, as text. After twenty, the rest are counted. */
  readonly members: string;
  /** From 1 (low) to 4 (critical). */
  readonly priority: number;
  /** Why they are quarantined. It has none of their own text, which may quote a user. */
  readonly reason: string;
}

const CAUSE = { type: Type.String(), action: Type.String(), operation: Type.String() };

/**
 * A member that acts on this contract gets it after it has called `ctx.conflict`, to repair its
 * state. If it commits, its quarantine ends.
 */
export const Resolve: Contract<ReportedConflict> = defineContract(
  'operator.intent.resolve.v1',
  Type.Object({ ...CAUSE, strategy: Type.String() }),
);

/**
 * A person or agent that offers this contract decides on conflicts that stay open. Answering `true`
 * releases the members.
 */
export const Escalation: Contract<EscalatedConflict> = defineContract(
  'operator.intent.escalation.v1',
  Type.Object(
    { members: Type.String(), reason: Type.String(), priority: Type.Integer(), ...CAUSE },
    { title: 'Release these members from quarantine?' },
  ),
  { result: Type.Boolean() },
);
