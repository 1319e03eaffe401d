/**
 * Renders a run's report as one self-contained HTML page that works without JavaScript. It is for the person who decides whether
 * to accept the work: the outcome comes first, then the changes, then reference details. Its Content Security Policy allows only
 * its own style and script, by hash. The same data gives the same bytes.
 */
import { createHash } from 'node:crypto';
import { tipVerdicts } from '../shared/summary-text.ts';
import { formatDuration, NO_TIME_LIMIT_MS } from '../../core/kernel/duration.ts';
import { costAmount, money, plural } from '../shared/terminal.ts';
import { enhancePage } from './browser.ts';
import { anchor, changes, command, newDiffBudget, heldChanges, refusals } from './changes.ts';
import { type ReportData, wasRefused } from './data.ts';
import { graph, type GraphNode } from './graph.ts';
import { type Markup, markup, short } from './markup.ts';
import {
  agents,
  checks,
  allTasksTable,
  findings,
  ledger,
  unfinishedTasksSection,
  limitationsSection,
  mutationScore,
} from './sections.ts';
import { STYLE } from './style.ts';
import { type Timeline, timeline } from './timeline.ts';
import { buildOverview } from './overview.ts';

/**
 * If no task depends on another, the tasks are shown as small labels (chips) instead of a graph. This is the most that are shown.
 */
const CHIPS_MAX = 300;
const REJECTED_EXPANDED_MAX = 3; // the most diffs of rejected attempts that start expanded

const SCRIPT = `(${enhancePage.toString()})();`;
const cspHash = (text: string): string => `'sha256-${createHash('sha256').update(text).digest('base64')}'`;
const POLICY = `default-src 'none'; style-src ${cspHash(STYLE)}; script-src ${cspHash(SCRIPT)}; img-src data:; base-uri 'none'; form-action 'none'; require-trusted-types-for 'script'`;

export function reportPage(data: ReportData): string {
  const { summary, view, evidence } = data;
  const overview = buildOverview(summary, view);
  const end = view.run.endedAt ?? Date.parse(summary.startedAt) + summary.durationMs;
  const timelineChart = timeline(view, end);
  // All diffs share one size limit, so the sections are rendered in order of importance: held, landed, rejected.
  // `diffBudget.open` is how many more diffs may start expanded, and `diffBudget.named` counts those that were replaced by a
  // `git show` command.
  const diffBudget = newDiffBudget();
  const held = heldChanges(data, diffBudget);
  const landed = changes(data, diffBudget);
  diffBudget.open = REJECTED_EXPANDED_MAX;
  const rejectedSection = refusals(data, diffBudget);
  const findingsSection = findings(data);
  const unfinishedSection = unfinishedTasksSection(data);
  const agentsSection = agents(data);
  const refused = summary.tasks.flatMap((task) => task.attempts).filter(wasRefused).length;
  const hasTasks = summary.tasks.length > 0;
  const sections: readonly (readonly [id: string, name: string, there: boolean])[] = [
    ['review', 'Review', held !== null],
    ['changes', 'Changes', hasTasks],
    ['refused', 'Rejected', hasTasks],
    ['left', 'Not done', unfinishedSection !== null],
    ['findings', 'Findings', findingsSection !== null],
    ['checks', 'Checks', true],
    ['credit', 'Agents', agentsSection !== null],
    ['ledger', 'Ledger', true],
  ];
  const run = `run ${summary.run}`;
  const repository = summary.repository.split('/').at(-1) ?? '';
  const body = markup`<a class="skip" href="#top">Skip to the report</a>
    <header class="top">
      <div class="brand">
        <svg width="26" height="20" viewBox="0 0 26 20" aria-hidden="true" fill="currentColor">
          <circle cx="4" cy="3.5" r="1.8" />
          <circle cx="12" cy="6.5" r="1.8" />
          <circle cx="22" cy="10" r="2.4" />
          <circle cx="12" cy="13.5" r="1.8" />
          <circle cx="4" cy="16.5" r="1.8" />
          <circle cx="6" cy="10" r="1.8" /></svg
        >skein
      </div>
      <nav aria-label="Sections">
        ${sections.map(([id, name, isPresent]) => isPresent && markup`<a href="#${id}">${name}</a>`)}
      </nav>
      <div class="tools">
        <button type="button" class="needs-js" data-do="keys"><kbd>?</kbd>Keys</button
        ><button type="button" class="needs-js" data-do="theme"><kbd>t</kbd>Theme</button>
      </div>
    </header>
    <main id="top" tabindex="-1">
      <span class="pill ${overview.state.tone}"><i></i>${overview.state.text}</span>
      <h1>${overview.headline}.</h1>
      <p class="lede">${overview.lede.join(' ')}</p>
      <p class="whose">
        ${run} in ${short(repository, 100)}, ${summary.startedAt.slice(0, 16).replace('T', ' ')} UTC, from
        ${summary.base.commit.slice(0, 9)}${summary.landed > 0 && markup` to <span class="mono">${summary.branch.replace('refs/heads/', '')}</span> at ${summary.tip.commit.slice(0, 9)}`}
      </p>
      ${summary.landed > 0 && markup`<div class="commands">${command(`git diff HEAD...${summary.branch.replace('refs/heads/', '')}`)}${command(`skein land ${summary.run}`)}</div>`}
      ${keyFigures(data, refused)} ${hasTasks && timelineSection(data, timelineChart)}${held}
      ${
        hasTasks &&
        markup`<section id="changes">
          <h2>
            Changes
            <small
              >${summary.landed === 0 ? 'none landed' : `${plural(summary.landed, 'change')} landed on skein/${summary.run}`}</small
            >
          </h2>
          ${landed}
        </section>`
      }
      ${
        hasTasks &&
        markup`<section id="refused">
          <h2>Rejected <small>${refused === 0 ? 'none' : plural(refused, 'attempt')}</small></h2>
          ${rejectedSection}
        </section>`
      }
      ${unfinishedSection}${findingsSection}${checks(data)}${agentsSection}${ledger(evidence.ledger, summary.run, view.run.startedAt)}${limitationsSection(data, diffBudget.named)}${footer(data)}
    </main>
    <dialog id="keys" aria-labelledby="keys-title">
      <h2 id="keys-title">Keys</h2>
      <dl>
        <div>
          <dt><kbd>j</kbd> <kbd>k</kbd></dt>
          <dd>next, previous change</dd>
        </div>
        <div>
          <dt><kbd>n</kbd> <kbd>p</kbd></dt>
          <dd>next, previous rejection</dd>
        </div>
        <div>
          <dt><kbd>t</kbd></dt>
          <dd>switch theme</dd>
        </div>
        <div>
          <dt><kbd>?</kbd></dt>
          <dd>this list</dd>
        </div>
      </dl>
      <div class="tools">
        <button type="button" data-do="close">Close<kbd>Esc</kbd></button>
      </div>
    </dialog>`;
  return `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta http-equiv="Content-Security-Policy" content="${POLICY}"><meta name="viewport" content="width=device-width, initial-scale=1"><meta name="color-scheme" content="light dark"><meta name="referrer" content="no-referrer"><title>${String(markup`${overview.headline} · Skein ${run}`)}</title><link rel="icon" href="data:,"><style>${STYLE}</style></head>
<body>${String(body)}<script>${SCRIPT}</script></body></html>
`;
}

/** The row of key figures below the headline. `refused` is the number of rejected attempts. */
function keyFigures(data: ReportData, refused: number): Markup {
  const { summary } = data;
  const attempts = summary.tasks.flatMap((task) => task.attempts);
  const measure = mutationScore(data);
  const neverRejected = summary.tasks.filter((task) => task.state === 'landed' && !task.attempts.some(wasRefused)).length;
  const fact = (name: string, value: string, unit = ''): Markup =>
    markup`<div>
      <dt>${name}</dt>
      <dd>${value}${unit !== '' && markup` <small>${unit}</small>`}</dd>
    </div>`;
  const tests = (tipVerdicts(summary) ?? summary.baseline?.verdicts ?? []).reduce((sum, verdict) => sum + verdict.passed, 0);
  const { total, cap } = summary.cost;
  return markup`<dl class="facts">
    ${fact('Duration', formatDuration(summary.durationMs))}${attempts.length > 0 && markup`${fact('Landed', String(summary.landed), `of ${summary.tasks.length}`)}${fact('Rejected', String(refused), `of ${plural(attempts.length, 'attempt')}`)}${fact('Never rejected', String(neverRejected), `of ${summary.landed} landed`)}`}${summary.landed > 0 && fact('Verified', String(summary.tasks.filter((task) => task.verified === true).length), `of ${summary.landed} landed`)}${fact('Passing', tests === 0 ? 'no test count' : String(tests), tests === 0 ? '' : 'tests')}${measure !== null && fact('Mutation score', `${Math.round(measure.value)}`, measure.unit)}${attempts.length > 0 && fact('Cost', total === 'unknown' ? 'unknown' : costAmount(total, summary.cost), cap === null ? '' : `of ${money(cap)}`)}
  </dl>`;
}

/** The Timeline section: a legend, the dependency graph of the tasks, the Gantt chart, and the table of all tasks. */
function timelineSection(data: ReportData, timelineChart: Timeline | null): Markup {
  const { summary } = data;
  // Reduces a task's state to one of the graph's four. `left` means that the task was left unfinished.
  const graphState = (state: string): GraphNode['state'] => {
    if (state === 'landed') return 'landed';
    if (state === 'open' || state === 'failed' || state === 'held' || state === 'needs-input') return 'left';
    return ['preparing', 'working', 'taking', 'vetting', 'queued', 'landing'].includes(state) && summary.phase !== 'stopped'
      ? 'running'
      : 'waiting';
  };
  const nodes = summary.tasks.map(({ id, title, needs, state }) => ({ id, title, needs, state: graphState(state) }));
  const critical = timelineChart?.critical ?? [];
  const graphSvg = graph(nodes, critical);
  const chips = nodes.slice(0, CHIPS_MAX);
  const outcomes = new Set(data.view.tasks.flatMap((task) => task.attempts.map((attempt) => attempt.outcome)));
  const heldOrConflictLabels = [
    outcomes.has('held') && 'needs review',
    outcomes.has('sent-back') && 'sent back',
    outcomes.has('conflict') && 'merge conflict',
  ].filter(Boolean);
  const neutralLabels = [
    outcomes.has('reproduced') && 'wrote a reproduction',
    outcomes.has('outscored') && 'another candidate scored higher',
  ].filter(Boolean);
  const legendItem = (className: string, text: string): Markup => markup`<li><i class="tk ${className}"></i>${text}</li>`;
  return markup`<section id="timeline">
    <h2>Timeline <small>${timelineChart === null ? 'no attempt has started' : timelineChart.sentence}</small></h2>
    <ul class="legend">
      ${legendItem('landed', 'landed')}${outcomes.has('landed') && legendItem('check', 'waiting for the checks')}${(outcomes.has('refused') || outcomes.has('agent-failed')) && legendItem('refused', 'rejected')}${neutralLabels.length > 0 && legendItem('beaten', neutralLabels.join(', or '))}${heldOrConflictLabels.length > 0 && legendItem('conflict', heldOrConflictLabels.join(', or '))}${nodes.some((node) => node.state === 'running') && legendItem('running', 'running')}${nodes.some((node) => node.state === 'waiting') && legendItem('waiting', 'waiting or blocked')}${(outcomes.has('nothing') || outcomes.has('interrupted')) && legendItem('waiting', 'no change, or interrupted')}${nodes.some((node) => node.state === 'left') && legendItem('left', 'not done')}${critical.length > 0 && legendItem('crit', critical.length > 1 ? 'critical path' : 'finished last')}
    </ul>
    ${
      graphSvg === null
        ? markup`<figure class="graph">
            <ul class="chips">
              ${chips.map((node) => markup`<li><a class="chip ${node.state}" href="#${anchor(data, node)}" title="${short(node.title, 200)}">${short(node.id, 40)}</a></li>`)}
            </ul>
            ${nodes.length > chips.length && markup`<p class="dim">and ${nodes.length - chips.length} more</p>`}
          </figure>`
        : markup`<figure class="graph scroll" tabindex="0" role="region" aria-label="Task dependencies">${graphSvg}</figure>`
    }
    ${timelineChart?.picture ?? null}${allTasksTable(data)}
  </section>`;
}

function footer({ summary }: ReportData): Markup {
  const { versions, seed, sandbox, limits, exit, notes } = summary;
  return markup`<footer>
    ${notes.slice(0, 20).map((note) => markup`<p>Note: ${short(note, 500)}</p>`)}
    <p>
      Exit code ${exit.code}: ${short(exit.why, 500)}. Sandbox: ${sandbox}. Limits: ${plural(limits.agentsMax, 'concurrent agent')},
      ${plural(limits.attemptsMax, 'attempt')} per task, ${limits.wallTimeMs === NO_TIME_LIMIT_MS ? 'no time limit' : `${formatDuration(limits.wallTimeMs)} per session`}.
    </p>
    <p>
      Skein ${versions.skein}, Node ${versions.node}, ${versions.platform}. Plan <span class="mono">${seed.slice(0, 16)}</span>.
    </p>
  </footer>`;
}
