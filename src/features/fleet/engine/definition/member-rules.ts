/**
 * The contracts and option rules that agents share with `joinMesh`, which must not load the flow
 * engine.
 */
import { is, type OptionRule } from '../../../../core/kernel/index.ts';
import {
  type Contract,
  defineContract,
  isContract,
  Type,
} from '../../../../core/protocol/index.ts';

/** What a member receives from `mesh.broadcast` and `mesh.ask`. */
export interface OperatorText {
  /** The message, question or task. */
  readonly text: string;
  /**
   * Who sent it. The HTTP API sets the name of the authenticated caller; a local caller names
   * itself.
   */
  readonly from: string;
}

/** What a member receives from `mesh.delegate`. */
export interface OperatorTask extends OperatorText {
  /** The same for every idempotent member that is given this task. */
  readonly taskId: string;
  /** In a pipeline, from the second stage on: the previous stage's answer. */
  readonly before?: unknown;
}

const TEXT = { text: Type.String(), from: Type.String() };

/**
 * A member that offers this contract, or acts on it, receives `mesh.broadcast`. Answering `true`
 * acknowledges the text.
 */
export const Broadcast: Contract<OperatorText> = defineContract(
  'operator.intent.broadcast.v1',
  Type.Object(TEXT),
  {
    result: Type.Unknown(),
  },
);

/** A member that offers this contract answers `mesh.ask`, with any JSON value. */
export const Ask: Contract<OperatorText> = defineContract(
  'operator.intent.ask.v1',
  Type.Object(TEXT),
  {
    result: Type.Unknown(),
  },
);

/**
 * A member that offers this contract takes the tasks of `mesh.delegate`, and answers with any JSON
 * value.
 */
export const Delegate: Contract<OperatorTask> = defineContract(
  'operator.intent.delegate.v1',
  Type.Object({ ...TEXT, taskId: Type.String(), before: Type.Optional(Type.Unknown()) }),
  { minor: 1, result: Type.Unknown() },
);

const LABEL = /^[A-Za-z0-9][\w./-]{0,127}$/;
/** The rule for a `placement` or `labels` option. */
export const someLabels: OptionRule = is.rule(
  `an object of labels such as { region: 'eu' }, whose names and values have at most 128 letters, digits, ".", "/", "-" and "_"`,
  (value) => {
    const namesAndValues =
      typeof value === 'object' && value !== null && !Array.isArray(value)
        ? Object.entries(value).flat()
        : [];
    return (
      namesAndValues.length > 0 &&
      namesAndValues.every((one) => typeof one === 'string' && LABEL.test(one))
    );
  },
);

/**
 * The rule for the contract of an action. A contract with the risk `gated` is rejected, because its
 * messages may need approval, and an action cannot wait for that.
 */
export const anAction: OptionRule = is.rule(
  'a contract from defineContract() that is not gated',
  (value) => isContract(value) && value.risk !== 'gated',
);
