/**
 * Charges an agent that has ended, and records its result in the task's last attempt. The caller
 * stores the record.
 */
import { agentNamed } from '../../budget/allowance.ts';
import type { work } from '../../contracts/index.ts';
import { attemptShare } from '../../agents/core/rivals.ts';
import { failureText } from '../../verdict/core/failure-text.ts';
import {
  agentSpending,
  describeAgentFailure,
  flatEstimate,
  interruptedSpending,
  usageDetails,
} from '../outcomes.ts';
import { lastAttempt, withAttempt } from '../records.ts';
import { findQuestions } from '../../delivery/core/resolutions.ts';
import type { BaseTask, WorkingTask } from '../task-states.ts';
import type { Metering } from './metering.ts';
import type { RunState } from './run-state.ts';

/** How many characters from the end of the agent's final message (`said`) are kept. */
const FINAL_MESSAGE_CHARS_MAX = 2000;
const ANSWERS_CHARS_MAX = 4096;

export interface AgentEnd<T extends BaseTask = BaseTask> {
  /**
   * `finished`: its diff is to be collected, even if it failed. `interrupted`: a provider or a
   * limit stopped it, as `detail` says, and it may continue. `abandoned`: the same, but its work
   * must not be used.
   */
  readonly how: 'finished' | 'interrupted' | 'abandoned';
  readonly task: T;
  readonly cost: number | null;
  readonly detail: string;
}

export class AgentResults {
  readonly #state: RunState;
  readonly #metering: Metering;

  constructor(state: RunState, metering: Metering) {
    this.#state = state;
    this.#metering = metering;
  }

  record<T extends BaseTask>(task: T, result: work.AgentResult): AgentEnd<T> {
    const { run } = this.#state.active.spec;
    const { decisionRecord, over, machine, provider, exposedServer } = result;
    const saidMax = findQuestions(task).length === 0 ? FINAL_MESSAGE_CHARS_MAX : ANSWERS_CHARS_MAX;
    const said = result.said
      ?.slice(-attemptShare(task.spec, saidMax))
      .replace(/^[\uDC00-\uDFFF]/, '');
    const detail = this.#metering.limitReached(over);
    const cost = this.#metering.charge(task, agentSpending(result));

    const attempt = {
      ...lastAttempt(task),
      ...usageDetails(result),
      ...flatEstimate(result.cost, cost),
      ...(decisionRecord === undefined ? {} : { decisionRecord }),
      ...(said === undefined ? {} : { said }),
    };
    const interrupted = { ...withAttempt(task, attempt), session: result.session ?? task.session };

    // `touched` lists changes to the user's own repository that were detected while the agent ran
    // without a sandbox.
    const touched: work.Violation[] = result.touched.map((change) => ({
      rule: 'repository-touched',
      detail: change,
    }));
    const violations = [...touched, ...(result.violations ?? [])];

    if (exposedServer !== undefined && violations.length === 0) {
      return {
        how: 'interrupted',
        task: interrupted,
        cost,
        detail: this.#metering.serverExposed(exposedServer),
      };
    }
    // `provider` is set if the model provider refused the agent's requests, because of a limit, a
    // lack of credit or a failed login.
    if (provider !== undefined && violations.length === 0) {
      return {
        how: 'interrupted',
        task: interrupted,
        cost,
        detail: this.#metering.providerRefused(attempt.agent, provider),
      };
    }
    this.#metering.providerServed(attempt.agent);
    if (detail !== null) {
      return violations.length === 0
        ? { how: 'interrupted', task: interrupted, cost, detail }
        : { how: 'abandoned', task, cost, detail };
    }

    const finished = withAttempt(task, {
      ...attempt,
      cost,
      durationMs: result.durationMs,
      violations,
      failure:
        violations.length > 0 ? failureText({ violations }) : describeAgentFailure(result, run),
      ...(machine === undefined ? {} : { machine }),
      ...(over === undefined ? {} : { over }),
    });
    return {
      how: 'finished',
      task: { ...finished, session: result.session, metered: null },
      cost,
      detail: '',
    };
  }

  /** Charges an agent that was running and gave no result, by what it has reported so far. */
  chargeUnfinished(task: WorkingTask): Pick<AgentEnd<WorkingTask>, 'task' | 'cost'> {
    const attempt = lastAttempt(task);
    const agent = agentNamed(this.#state.active.spec, attempt.agent);
    const spending = interruptedSpending(agent, task.metered, attempt.budget ?? null);
    const cost = this.#metering.charge(task, spending);
    return {
      task: withAttempt(task, {
        ...attempt,
        ...usageDetails(spending),
        ...flatEstimate(spending.cost, cost),
      }),
      cost,
    };
  }

  /**
   * Whether an interrupted attempt can be continued. A `recorded` agent cannot, because it replays
   * a stored patch. A rival starts its turn again, unless the cost limit stopped work that is paid
   * for.
   */
  isResumable(task: work.TaskRecord): boolean {
    const { spec, reason } = this.#state.active;
    const agent = agentNamed(spec, lastAttempt(task).agent);
    if (agent?.kind === 'recorded') return false;
    return !this.#state.hasRivals(task) || (reason === 'budget' && agent?.usage !== 'none');
  }
}
