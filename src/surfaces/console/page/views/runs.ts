/** The runs of coding agents: their list, and the styles of all their views. */
import {
  type Area,
  Badge,
  Empty,
  html,
  link,
  PageHeader,
  path,
  plural,
  Table,
  Time,
  usePaged,
  type View,
  visible,
  whole,
} from '../ui.ts';
import { badge, formatCost } from './runs-labels.ts';
import { RunView } from './runs-run.ts';
import { TaskView } from './runs-task.ts';

interface Row {
  readonly run: string;
  readonly phase: string;
  readonly reason: string;
  readonly title: string;
  readonly startedAt: string | null;
  readonly tasks: number;
  readonly landed: number;
  readonly held: number;
  readonly cost: number | 'unknown';
  readonly isEstimate?: true;
}

export const RUNS: Area = {
  views: { '/runs': RunList, '/runs/:run': RunView, '/runs/:run/tasks/:task': TaskView },
  css: `
.runs-file{border:1px solid var(--line);border-radius:8px;background:var(--panel);overflow:hidden}.runs-file>summary{padding:8px 14px;cursor:pointer;overflow-wrap:anywhere;outline-offset:-2px}.runs-file p{padding:8px 14px;border-top:1px solid var(--line)}
.runs-diff{width:100%;table-layout:fixed;border-collapse:collapse;font:400 12px/1.6 var(--mono);tab-size:4}.runs-diff col:nth-child(odd){width:min(9ch,14vw)}.runs-diff td{padding:0 8px;vertical-align:top;white-space:pre-wrap;overflow-wrap:anywhere;unicode-bidi:isolate}.runs-diff td:nth-child(odd){text-align:right;color:var(--ink2);user-select:none;white-space:pre;padding:0 4px}
.runs-diff th{padding:2px 14px;text-align:left;font-weight:400;color:var(--ink2);border-block:1px solid var(--line);overflow-wrap:anywhere}.runs-old{background:var(--old)}.runs-new{background:var(--new)}.runs-diff :is(del,ins){text-decoration:none;background:var(--old-word)}.runs-diff ins{background:var(--new-word)}
.runs-log{max-height:70vh;display:flex;flex-direction:column}.runs-log.runs-tail{flex-direction:column-reverse}.runs-event{display:grid;grid-template-columns:9ch 12ch minmax(0,1fr);padding:2px 0}.facts:empty{display:none}.runs-text{white-space:pre-wrap;overflow-wrap:anywhere}
@media(max-width:700px){.runs-event{grid-template-columns:9ch minmax(0,1fr)}.runs-event>:last-child{grid-column:1/-1}}`,
};

function RunList(): View {
  const runs = usePaged<Row>('/runs', { pace: 'live' });
  const about = ({ phase, reason, title, tasks }: Row): View =>
    html`${visible(phase === 'unreadable' ? reason : title)}${tasks > 1 && html` <span class="dim">and ${whole(tasks - 1)} more</span>`}`;
  const columns = [
    { title: 'Run', cell: ({ run }: Row) => `Run ${run}` },
    {
      title: 'State',
      cell: ({ phase, held }: Row) =>
        html`<div class="row">
          ${badge(phase)}${held > 0 && html`<${Badge} tone="review">${plural(held, 'change')} to review<//>`}
        </div>`,
    },
    { title: 'Tasks', kind: 'wide', cell: about },
    { title: 'Landed', kind: 'number', cell: ({ landed, tasks }: Row) => `${whole(landed)} of ${whole(tasks)}` },
    { title: 'Cost', kind: 'number', cell: ({ cost, isEstimate }: Row) => formatCost(cost) + (isEstimate ? ' (estimated)' : '') },
    { title: 'Started', kind: 'optional', cell: ({ startedAt }: Row) => html`<${Time} at=${startedAt} />` },
  ];
  const empty = html`<${Empty} title="No runs yet" command="skein run tasks.md --agent claude"
    >Start one in a git repository.<//
  >`;
  return html`<${PageHeader} title="Runs" />
    <${Table} label="Runs" paged=${runs} columns=${columns} empty=${empty} href=${({ run }: Row) => link(path`/runs/${run}`)} />`;
}
