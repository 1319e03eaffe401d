/**
 * The message contracts of the reference fleet, a sample application on which the simulation tests
 * the runtime. A dispatcher (`desk`) leases tasks to each host's worker pool (`crew`), and clients
 * use counters, registers and a replicated board of cells. These contracts exist only in the
 * simulation, and their types start with `spine.`.
 */
import { host } from '../../../core/contracts/index.ts';
import {
  type Contract,
  type ContractTerms,
  defineContract,
  Type,
} from '../../../core/protocol/index.ts';

const Text = Type.String({ maxLength: 64 });
const Count = Type.Integer({ minimum: 0 });
/** For messages that are not persisted, because they are safe to lose or to repeat. */
const EPHEMERAL: Partial<ContractTerms> = { durability: 'ephemeral', journal: 'none' };

export interface Task {
  readonly task: string;
  /**
   * The id of the external resource that the task changes. It is unrelated to the board's `Cell`.
   */
  readonly cell: number;
  /** Whether the policy may deny the task. */
  readonly risky: boolean;
}
const task = { task: Text, cell: Count, risky: Type.Boolean() };
/** A client submits a task. */
export const Submit: Contract<Task> = defineContract('spine.intent.submit.v1', Type.Object(task));

export interface Grant extends Task {
  readonly fence: number;
  readonly until: number;
  /** The number of the host whose dispatcher granted the lease. */
  readonly desk: number;
}
/**
 * A dispatcher leases a task to a worker pool until the time `until`, under the fencing token
 * `fence`.
 */
export const Granted: Contract<Grant> = defineContract(
  'spine.intent.grant.v1',
  Type.Object({ ...task, fence: Count, until: Count, desk: Count }),
);

/**
 * A worker pool's result for the lease with the token `fence`. `crew` is the number of the pool's
 * host.
 */
export interface Finish {
  readonly task: string;
  readonly fence: number;
  readonly crew: number;
  readonly status: 'done' | 'failed' | 'denied';
}
const status = Type.Union([Type.Literal('done'), Type.Literal('failed'), Type.Literal('denied')]);
export const Finished: Contract<Finish> = defineContract(
  'spine.event.finished.v1',
  Type.Object({ task: Text, fence: Count, crew: Count, status }),
  EPHEMERAL,
);

export interface ResultAck {
  readonly task: string;
  readonly fence: number;
}
/** The dispatcher has durably recorded the result, so the worker pool may forget the lease. */
export const ResultAcknowledged: Contract<ResultAck> = defineContract(
  'spine.event.heard.v1',
  Type.Object({ task: Text, fence: Count }),
  EPHEMERAL,
);

export interface Payment {
  readonly task: string;
  readonly risky: boolean;
}
/** Pays for a finished task. The policy may deny it on both the sending and the receiving host. */
export const Pay: Contract<Payment> = defineContract(
  'spine.intent.pay.v1',
  Type.Object({ task: Text, risky: Type.Boolean() }),
  {
    risk: 'gated',
  },
);

/** An operator retries a task that became a dead letter. */
export const Retry: Contract<{ readonly task: string }> = defineContract(
  'spine.intent.retry.v1',
  Type.Object({ task: Text }),
);

/** A worker pool's host number, its number of agents, and how many of them are free. */
export interface HeartbeatData {
  readonly host: number;
  readonly agents: number;
  readonly free: number;
}
/** One heartbeat for all agents of a host. */
export const Heartbeat: Contract<HeartbeatData> = defineContract(
  'spine.state.heartbeat.v1',
  Type.Object({ host: Count, agents: Count, free: Count }),
  { ...EPHEMERAL, ttlMax: 10_000 },
);

/** Increments a counter. Only its idempotency key keeps a repeat from counting twice. */
export const Add: Contract<{ readonly key: string }> = defineContract(
  'spine.intent.add.v1',
  Type.Object({ key: Text }),
);

/**
 * A request to a register, which holds one number. `op` is the request's id, and `expected` is for
 * compare-and-set (`cas`).
 */
export interface RegisterOperation {
  readonly op: string;
  readonly register: string;
  readonly does: 'read' | 'write' | 'cas';
  readonly value: number;
  readonly expected: number;
  /** The address to reply to. */
  readonly caller: string;
}
const does = Type.Union([Type.Literal('read'), Type.Literal('write'), Type.Literal('cas')]);
const operate = Type.Object({
  op: Text,
  register: Text,
  does,
  value: Count,
  expected: Count,
  caller: Text,
});
export const Change: Contract<RegisterOperation> = defineContract(
  'spine.intent.change.v1',
  operate,
);
export const Read: Contract<RegisterOperation> = defineContract(
  'spine.intent.read.v1',
  operate,
  EPHEMERAL,
);

/** The reply to the request `op`. `value` is the register's value before the operation. */
export interface RegisterReply {
  readonly op: string;
  /** False if a compare-and-set did not find the expected value. */
  readonly ok: boolean;
  readonly value: number;
}
export const Answered: Contract<RegisterReply> = defineContract(
  'spine.event.answered.v1',
  Type.Object({ op: Text, ok: Type.Boolean(), value: Count }),
  EPHEMERAL,
);

/**
 * An entry of the board, a last-writer-wins map that all hosts replicate. Its version is `round`,
 * and the number of the writing host, `by`, breaks ties.
 */
export interface Cell {
  readonly key: string;
  readonly round: number;
  readonly by: number;
  readonly value: number;
}
export interface CellWrite extends Cell {
  readonly caller: string;
}
const cell = { key: Text, round: Count, by: Count, value: Count };
/** Sets a cell. `round` and `by` are the version that the caller last saw. */
export const SetCell: Contract<CellWrite> = defineContract(
  'spine.intent.set.v1',
  Type.Object({ ...cell, caller: Text }),
);
export const CellSet: Contract<Cell> = defineContract(
  'spine.event.cell-set.v1',
  Type.Object(cell),
  EPHEMERAL,
);
/** Gossips a board's cells to another host. */
export const Cells: Contract<{ readonly cells: readonly Cell[] }> = defineContract(
  'spine.state.cells.v1',
  Type.Object({ cells: Type.Array(Type.Object(cell), { maxItems: 64 }) }),
  EPHEMERAL,
);

/**
 * A position in a stream of numbered entries, which each host sends to the next to test ordering.
 * `from` is the sending host.
 */
export interface Progress {
  readonly from: number;
  readonly number: number;
}
const progress = Type.Object({ from: Count, number: Count });
/** The next entry of a host's ordered stream. */
export const Step: Contract<Progress> = defineContract('spine.event.step.v1', progress, {
  ...EPHEMERAL,
  orderingKey: 'from',
});
/** Acknowledges how much of the stream the receiver has stored. */
export const Stepped: Contract<Progress> = defineContract(
  'spine.event.stepped.v1',
  progress,
  EPHEMERAL,
);

/** All contracts that the reference fleet uses. */
export const FLEET_CONTRACTS: readonly Contract[] = [
  Submit,
  Granted,
  Finished,
  ResultAcknowledged,
  Retry,
  Heartbeat,
  Add,
  Change,
  Read,
  Answered,
  SetCell,
  CellSet,
  Cells,
  Step,
  Stepped,
  Pay,
  host.Ack,
  host.RetryDead,
];
