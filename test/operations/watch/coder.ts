/**
 * A coding agent in memory. It follows the contract of `CodingRequest`, and its agent's results are
 * drawn at random.
 */
import { withBase } from '../../../src/operations/coding/branch-history.ts';
import { rebaseOwnCommits } from '../../../src/operations/coding/rebase.ts';
import { contains } from './commits.ts';

const ATTEMPT_USD = 1;
const RESULTS = [
  ...Array(7).fill('change'),
  'answer',
  'question',
  'question',
  'held',
  'held',
  'not-done',
];

export class ModelCoder {
  /**
   * The commits that have passed the repository's checks, compared with the base that they contain.
   */
  checked = new Set();
  isCooperative = false;
  #tasks = new Map();
  #forge;
  #random;
  #costUsdMax;

  constructor(forge, random, costUsdMax) {
    [this.#forge, this.#random, this.#costUsdMax] = [forge, random, costUsdMax];
  }

  /** Returns the verdict. */
  async call(ticket, request) {
    if (request.forget === true) return void this.#tasks.delete(ticket);
    const fresh = {
      state: null,
      tip: null,
      seen: null,
      own: null,
      bases: [],
      costUsd: 0,
      message: '',
      said: '',
    };
    const task = this.#tasks.get(ticket) ?? fresh;
    this.#tasks.set(ticket, task);
    task.base = request.base ?? task.base ?? 'main';
    task.costUsdMax = request.maxCostUsd ?? task.costUsdMax ?? this.#costUsdMax;
    const { commits } = this.#forge;
    const [pushed, base] = [this.#forge.head(ticket) ?? null, this.#forge.baseHead(task)];
    const addBase = async (commit) =>
      Object.assign(
        task,
        await withBase(commits.remote(), task, { branch: task.base, commit: commit.id }),
      );

    if (pushed !== task.seen) {
      await addBase(commits.mergeBase(pushed, base));
      if (task.seen === null || !contains(pushed, task.seen)) {
        followRewrite(task, contains(base, pushed) ? null : pushed);
      }
    }
    if (task.isUnchecked === true) this.checked.delete(task.tip);
    if (request.discard !== undefined && task.state !== 'landed') {
      Object.assign(task, {
        state: task.tip === null ? 'not-done' : 'landed',
        message: '',
        held: null,
        isOverBudget: false,
      });
    }
    if (task.state === 'held' && task.held.id === request.approve?.change) {
      Object.assign(task, { state: 'landed', tip: task.held, message: task.said, held: null });
    }
    if (task.state === null || request.reply !== undefined) {
      if (task.tip === null) await addBase(base);
      this.#attempt(ticket, task, task.tip ?? base);
    }
    // Other commits are merged only into work that has landed. An update also gets past a question.
    const isUpdate =
      request.update === true &&
      task.tip !== null &&
      ['landed', 'needs-input'].includes(task.state);
    if (isUpdate) Object.assign(task, { state: 'landed', message: task.said });
    if (task.state === 'landed' && pushed !== null && !contains(task.tip, pushed)) {
      const tip = contains(pushed, task.tip) ? pushed : commits.merge('skein', task.tip, pushed);
      Object.assign(task, {
        tip,
        ...(!contains(base, pushed) && { hasPushes: true, isUnchecked: true }),
      });
    }
    if (isUpdate) {
      if (commits.hasConflict(task.tip, base)) task.costUsd += ATTEMPT_USD;
      await addBase(base);
      Object.assign(task, { tip: commits.merge('skein', task.tip, base), isUnchecked: false });
    }
    if (task.tip !== null && (pushed === null || contains(task.tip, pushed))) {
      if (request.rebase === true && task.state === 'landed' && pushed !== null) {
        task.tip =
          commits.get(await rebaseOwnCommits(commits.remote(), task, task.tip.id, base.id)) ??
          task.tip;
      }
      if (task.tip !== pushed) this.#forge.pushAsSkein(ticket, task.tip);
      if (task.isUnchecked !== true) this.checked.add(task.tip);
      task.own = task.tip;
    }
    task.seen = this.#forge.head(ticket) ?? null;
    return verdictOf(task);
  }

  #attempt(ticket, task, from) {
    Object.assign(task, { held: null, isOverBudget: task.costUsd >= task.costUsdMax });
    if (task.isOverBudget) {
      return void Object.assign(task, { state: 'not-done', message: 'the limit is spent' });
    }
    task.costUsd += ATTEMPT_USD;
    const result = this.isCooperative ? 'change' : RESULTS[this.#random.below(RESULTS.length)];
    task.message = task.said = `Attempt ${task.costUsd}${result === 'question' ? '?' : '.'}`;
    task.state =
      { change: 'landed', answer: 'needs-input', question: 'needs-input' }[result] ?? result;
    const change = () =>
      this.#forge.commits.change('skein', from, this.#random.chance(0.25) ? 'shared' : ticket.id);
    if (result === 'change') task.tip = change();
    if (result === 'held') task.held = change();
  }
}

/**
 * The task continues from what people have left on its branch. `commit` is null if that is nothing.
 */
function followRewrite(task, commit) {
  const isLost = commit === null || task.state === 'held' || task.state === 'not-done';
  if (isLost && task.state !== null) {
    Object.assign(task, { state: 'not-done', message: 'the branch was rewritten' });
  }
  const isForeign = commit !== null && commit !== task.own;
  if (isForeign || commit === null) {
    Object.assign(task, { hasPushes: isForeign, isUnchecked: isForeign });
  }
  Object.assign(task, { tip: commit, own: commit, held: null, isOverBudget: false });
}

function verdictOf({
  state,
  own,
  seen,
  bases,
  held,
  message,
  costUsd,
  hasPushes,
  isUnchecked,
  isOverBudget,
}) {
  return {
    state,
    run: '1',
    commit: own?.id ?? null,
    branchHead: seen?.id ?? null,
    bases,
    heldChange: held?.id ?? null,
    ...(hasPushes === true && { hasPushes, isUnchecked }),
    ...(isOverBudget === true && { isOverBudget }),
    message,
    completion: '',
    description: `It has cost ${costUsd} USD.`,
    costUsd,
    version: '',
  };
}
