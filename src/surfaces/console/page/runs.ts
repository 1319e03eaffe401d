/** Runs: all of them, and one as it goes: each task with who tried it and why it was refused. */
import { html } from 'htm/preact/standalone';
import type { Run, RunRow } from './data.ts';
import { clock, type View } from './figures.ts';
import { formatDuration } from '../../../kernel/duration.ts';

const WORKING = new Set(['preparing', 'working', 'taking', 'vetting', 'queued', 'landing']);

export function RunsView(properties: {
  readonly runs: readonly RunRow[];
  readonly run: Run | null;
  readonly choose: (run: string) => void;
}): View {
  const { runs, run, choose } = properties;
  if (run === null)
    return html`<section class="view empty">
      <h1>No runs yet</h1>
      <p class="lede">
        <code>skein run</code> finds tasks in this repository. To give it a task of your own:
        <code>skein run -m 'fix the parser'</code>
      </p>
    </section>`;
  const money = run.cost.unknownAttempts > 0 ? 'unknown' : `$${(run.cost.spent / 1e6).toFixed(2)}`;
  return html`<section class="view" aria-label="Runs">
    <div class="main">
      <div class="head">
        <div>
          <h1>Run ${run.run}: ${run.landed} of ${run.tasks.length} tasks landed</h1>
          <p class="lede">${run.exit.why}</p>
        </div>
        <dl class="facts">
          <div>
            <dt>State</dt>
            <dd>${run.phase}</dd>
          </div>
          <div>
            <dt>Time</dt>
            <dd>${formatDuration(run.durationMs)}<small> of ${formatDuration(run.limits.wallTimeMs)}</small></dd>
          </div>
          <div>
            <dt>Spent</dt>
            <dd>${money}${run.cost.cap !== null && html`<small> of $${(run.cost.cap / 1e6).toFixed(0)}</small>`}</dd>
          </div>
        </dl>
      </div>
      ${
        run.halts.length > 0 &&
        html`<ul class="notes">
          ${run.halts.map(({ id, level, reason }) => html`<li>${level}: ${reason === '' ? 'no reason was given' : reason}; resume with <code>skein resume ${id}</code></li>`)}
        </ul>`
      }
      <ol class="tasks">
        ${run.tasks.map(
          (task) =>
            html`<li key=${task.id} class=${lookOf(task.state)}>
              <i class="mark" aria-hidden="true"></i>
              <div>
                <b>${task.title}</b>
                <span class="dim">${stateText(task)}</span>
                ${task.attempts.map(({ fence, agent, outcome, violations }) => html`<p key=${fence}><span class="dim">${agent}</span> ${outcome}${violations.slice(0, 3).map(({ rule, detail }) => html`<span class="why"><b>${rule}</b> ${detail.slice(0, 240)}</span>`)}</p>`)}
                ${task.needsReview?.map(({ kind, detail }) => html`<span class="why review"><b>${kind}</b> ${detail}</span>`)}
                ${task.next !== undefined && html`<p><span class="dim">next</span> <code>${task.next}</code></p>`}
              </div>
            </li>`,
        )}
      </ol>
      <p class="dim">
        Branch <code>${run.branch.replace('refs/heads/', '')}</code>. Details: <code>skein explain TASK --run ${run.run}</code>
      </p>
    </div>
    <aside class="inspect" aria-label="All runs">
      <h2 class="small">All runs</h2>
      <ol class="rows">
        ${runs.map(
          (row) =>
            html`<li key=${row.run}>
              <button type="button" aria-current=${row.run === run.run} onClick=${() => choose(row.run)}>
                <b>${row.run}</b><span>${row.landed} of ${row.tasks} landed</span
                ><span class="dim">${row.phase}, ${clock(row.startedAt)}</span>
              </button>
            </li>`,
        )}
      </ol>
    </aside>
  </section>`;
}

function stateText({ state, commit, detail, completion = '' }: Run['tasks'][number]): string {
  if (state === 'held') return 'needs review';
  return [commit === null ? state : `${state} as ${commit.slice(0, 12)}`, detail, completion]
    .filter((text) => text !== '')
    .join(', ');
}

function lookOf(state: string): string {
  if (state === 'landed' || state === 'held') return state;
  if (WORKING.has(state)) return 'working';
  return state === 'waiting' || state === 'ready' ? 'waiting' : 'left';
}
