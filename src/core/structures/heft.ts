/**
 * Static scheduling of a task DAG on heterogeneous processors with communication costs, by the HEFT
 * algorithm (Topcuoglu, Hariri and Wu, IEEE TPDS 13(3), 2002). The result is a plan; nothing is
 * run. HEFT may insert a task into an idle gap between tasks that are already placed. With
 * `insertion` off it only appends, which gives a baseline for comparison.
 *
 * Costs are non-negative, and `Infinity` means that a processor cannot run the task. Ties go to the
 * smaller task index, then the smaller processor. Only basic floating-point arithmetic is used, so
 * every JavaScript engine produces the same plan.
 */
import { assert } from '../kernel/index.ts';
import type { Dag } from './dag.ts';

export interface ScheduleProblem {
  /**
   * An edge's weight is the time to transfer a result to another processor. A transfer on the same
   * processor is free.
   */
  readonly dag: Dag;
  readonly processors: number;
  /** Run time of task i on processor p at [i * processors + p]. */
  readonly cost: Float64Array;
}

export interface Schedule {
  readonly start: Float64Array;
  readonly finish: Float64Array;
  readonly processor: Int32Array;
  readonly makespan: number;
  /** Tasks in the order in which they were placed. */
  readonly order: Int32Array;
}

export interface Bounds {
  /**
   * The longest dependency chain, with each task on its fastest processor and free communication.
   * No schedule is shorter.
   */
  readonly criticalPath: readonly number[];
  readonly criticalLength: number;
  /** The sum of each task's lowest cost, divided by the number of processors. */
  readonly area: number;
  /** The lower bound on the makespan: the larger of `criticalLength` and `area`. */
  readonly lower: number;
  /** The best total time on a single processor, or Infinity if no processor can run every task. */
  readonly sequential: number;
}

/**
 * Mean over the processors that can run the task. Every task must have at least one. O(tasks x
 * processors).
 */
function meanCosts({ dag, processors, cost }: ScheduleProblem): Float64Array {
  assert(
    cost.length === dag.size * processors,
    `cost holds ${cost.length} entries, not ${dag.size} x ${processors}`,
  );
  const mean = new Float64Array(dag.size);
  for (let i = 0; i < dag.size; i++) {
    let sum = 0;
    let capableCount = 0;
    for (let p = 0; p < processors; p++) {
      const c = cost[i * processors + p]!;
      if (c === Infinity) continue;
      sum += c;
      capableCount++;
    }
    assert(capableCount > 0, `no processor can run task ${i}`);
    mean[i] = sum / capableCount;
  }
  return mean;
}

/**
 * Each task's upward rank: the longest path from it to an exit, including its own mean cost and
 * communication. O(tasks x processors + edges).
 */
export function upwardRanks(problem: ScheduleProblem): Float64Array {
  return computeUpwardRanks(problem.dag, meanCosts(problem));
}

function computeUpwardRanks(dag: Dag, mean: Float64Array): Float64Array {
  const rank = new Float64Array(dag.size);
  for (let at = dag.size - 1; at >= 0; at--) {
    const i = dag.order[at]!;
    let longest = 0;
    for (let e = dag.successorStart[i]!; e < dag.successorStart[i + 1]!; e++) {
      const pathLength = dag.successorWeight[e]! + rank[dag.successor[e]!]!;
      if (pathLength > longest) longest = pathLength;
    }
    rank[i] = mean[i]! + longest;
  }
  return rank;
}

/**
 * Sorts tasks by descending rank. With zero costs a task can tie with its dependency, so ties are
 * broken by depth and then by index.
 */
function sortByRank(dag: Dag, rank: Float64Array): Int32Array {
  const order = new Int32Array(dag.size);
  for (let i = 0; i < dag.size; i++) order[i] = i;
  return order.toSorted((a, b) => rank[b]! - rank[a]! || dag.depth[a]! - dag.depth[b]! || a - b);
}

/**
 * A schedule under construction. For each processor it stores the idle gaps in time order, the last
 * one unbounded. Gaps are stored instead of busy intervals because a tight schedule has few of
 * them.
 */
class Placement {
  readonly start: Float64Array;
  readonly finish: Float64Array;
  readonly processor: Int32Array;
  makespan = 0;
  readonly #problem: ScheduleProblem;
  readonly #insertion: boolean;
  readonly #gapStart: number[][] = [];
  readonly #gapEnd: number[][] = [];
  // By processor: the latest finish of a predecessor that ran on it.
  readonly #localFinish: Float64Array;

  constructor(problem: ScheduleProblem, insertion: boolean) {
    const { dag, processors } = problem;
    this.#problem = problem;
    this.#insertion = insertion;
    this.start = new Float64Array(dag.size);
    this.finish = new Float64Array(dag.size);
    this.processor = new Int32Array(dag.size);
    this.#localFinish = new Float64Array(processors);
    for (let p = 0; p < processors; p++) {
      this.#gapStart.push([0]);
      this.#gapEnd.push([Infinity]);
    }
  }

  /**
   * Places the task on the processor where it finishes earliest. All its predecessors must have
   * been placed.
   */
  place(i: number): void {
    const { dag, processors, cost } = this.#problem;
    const local = this.#localFinish.fill(0);
    // An input from another processor arrives after its transfer time, and a local input needs no
    // transfer. To get the ready time on every processor from one pass over the inputs, track two
    // arrivals:
    // - `latestArrival`, the latest of all, which comes from the processor `latestSender`. Every
    //   other processor must wait for it.
    // - `latestOtherArrival`, the latest from any other processor. `latestSender` itself must wait
    //   only for this one.
    let latestArrival = 0;
    let latestSender = -1;
    let latestOtherArrival = 0;
    for (let e = dag.predecessorStart[i]!; e < dag.predecessorStart[i + 1]!; e++) {
      const j = dag.predecessor[e]!;
      const p = this.processor[j]!;
      const done = this.finish[j]!;
      if (done > local[p]!) local[p] = done;
      const arrival = done + dag.predecessorWeight[e]!;
      if (p === latestSender) {
        if (arrival > latestArrival) latestArrival = arrival;
      } else if (arrival > latestArrival) {
        latestOtherArrival = latestArrival;
        latestArrival = arrival;
        latestSender = p;
      } else if (arrival > latestOtherArrival) {
        latestOtherArrival = arrival;
      }
    }
    let best = Infinity;
    let bestProcessor = -1;
    let bestGap = -1;
    for (let p = 0; p < processors; p++) {
      const c = cost[i * processors + p]!;
      const ready = Math.max(local[p]!, p === latestSender ? latestOtherArrival : latestArrival);
      if (ready + c >= best) continue; // also skips processors that cannot run the task
      const gap = this.#gapFor(p, ready, c);
      const finish = Math.max(this.#gapStart[p]![gap]!, ready) + c;
      if (finish < best) {
        best = finish;
        bestProcessor = p;
        bestGap = gap;
      }
    }
    assert(bestProcessor >= 0, `no processor can run task ${i}`);
    const start = Math.max(
      this.#gapStart[bestProcessor]![bestGap]!,
      local[bestProcessor]!,
      bestProcessor === latestSender ? latestOtherArrival : latestArrival,
    );
    this.start[i] = start;
    this.finish[i] = best;
    this.processor[i] = bestProcessor;
    if (best > this.makespan) this.makespan = best;
    this.#occupyGap(bestProcessor, bestGap, start, best);
  }

  /**
   * The index of the first gap on processor `p` that fits a task of duration `c` starting at or
   * after `ready`.
   */
  #gapFor(p: number, ready: number, c: number): number {
    const starts = this.#gapStart[p]!;
    const ends = this.#gapEnd[p]!;
    if (!this.#insertion) return starts.length - 1;
    let low = 0;
    let high = starts.length - 1; // the open-ended gap always fits
    while (low < high) {
      const middle = (low + high) >> 1;
      if (ends[middle]! < ready + c) low = middle + 1;
      else high = middle;
    }
    while (Math.max(starts[low]!, ready) + c > ends[low]!) low++;
    return low;
  }

  /**
   * Removes the interval from `start` to `finish` from an idle gap, which is split, shortened or
   * deleted.
   */
  #occupyGap(p: number, gap: number, start: number, finish: number): void {
    const starts = this.#gapStart[p]!;
    const ends = this.#gapEnd[p]!;
    const before = start > starts[gap]!;
    const after = finish < ends[gap]!;
    if (before && after) {
      starts.splice(gap + 1, 0, finish);
      ends.splice(gap, 0, start);
    } else if (before) {
      ends[gap] = start;
    } else if (after) {
      starts[gap] = finish;
    } else {
      starts.splice(gap, 1);
      ends.splice(gap, 1);
    }
  }

  toSchedule(order: Int32Array): Schedule {
    return {
      start: this.start,
      finish: this.finish,
      processor: this.processor,
      makespan: this.makespan,
      order,
    };
  }
}

/** Heterogeneous Earliest Finish Time. O(edges + tasks x processors x gaps examined). */
export function heft(
  problem: ScheduleProblem,
  options: { readonly insertion: boolean } = { insertion: true },
): Schedule {
  const order = sortByRank(problem.dag, upwardRanks(problem));
  const placement = new Placement(problem, options.insertion);
  for (const i of order) placement.place(i);
  return placement.toSchedule(order);
}

/**
 * Computes lower bounds on the makespan of any schedule, and the best time on a single processor.
 */
export function bounds(problem: ScheduleProblem): Bounds {
  const { dag, processors, cost } = problem;
  const least = new Float64Array(dag.size).fill(Infinity);
  const totalByProcessor = new Float64Array(processors);
  let work = 0;
  for (let i = 0; i < dag.size; i++) {
    for (let p = 0; p < processors; p++) {
      const c = cost[i * processors + p]!;
      totalByProcessor[p]! += c;
      if (c < least[i]!) least[i] = c;
    }
    work += least[i]!;
  }
  const length = new Float64Array(dag.size);
  const next = new Int32Array(dag.size).fill(-1);
  let first = -1;
  for (let at = dag.size - 1; at >= 0; at--) {
    const i = dag.order[at]!;
    let longest = 0;
    for (let e = dag.successorStart[i]!; e < dag.successorStart[i + 1]!; e++) {
      const j = dag.successor[e]!;
      if (next[i]! < 0 || length[j]! > longest || (length[j] === longest && j < next[i]!)) {
        next[i] = j;
        longest = length[j]!;
      }
    }
    length[i] = least[i]! + longest;
    if (first < 0 || length[i] > length[first]! || (length[i] === length[first] && i < first)) {
      first = i;
    }
  }
  const criticalPath: number[] = [];
  for (let i = first; i >= 0; i = next[i]!) criticalPath.push(i);
  const criticalLength = first < 0 ? 0 : length[first]!;
  const area = work / processors;
  return {
    criticalPath,
    criticalLength,
    area,
    lower: Math.max(criticalLength, area),
    sequential: totalByProcessor.reduce((a, b) => Math.min(a, b), Infinity),
  };
}
