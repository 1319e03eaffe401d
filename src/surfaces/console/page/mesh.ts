/** The mesh: a sentence, the map, the last operation, and what is wrong in the sector that was chosen. */
import { html, useEffect, useState } from 'htm/preact/standalone';
import { Arrival, Formation } from './charts.ts';
import type { Answer, Boot, Mesh } from './data.ts';
import { clock, percent, whole, type View } from './figures.ts';
import { formatDuration } from '../../../kernel/duration.ts';
import { decode, MeshMap } from './map.ts';
import { act } from './wire.ts';

const LOST = 4;

export function MeshView({ mesh, boot, dark }: { readonly mesh: Mesh; readonly boot: Boot; readonly dark: boolean }): View {
  const [chosen, choose] = useState<number | null>(null);
  const { status, moment, last } = mesh;
  const there = status.active + status.degraded;
  const next = status.underWay[0];
  const strong = (text: string): View => html`<b>${text}</b>`;
  const lede =
    next !== undefined && next.target > mesh.at
      ? [
          strong(next.operation.replace(/-[0-9a-f]{12}$/, '')),
          ' in ',
          strong(formatDuration(next.target - mesh.at)),
          `, ${whole(next.ready)} are ready`,
        ]
      : last === null
        ? ['No operations yet. Start one with skein broadcast, ask or delegate.']
        : [
            `Last operation: ${last.verb === 'sync' ? 'broadcast' : last.verb} `,
            strong(last.text.slice(0, 60)),
            ': ',
            strong(`${percent(last.inWindow, last.invited)} %`),
            last.timed === false ? ' completed' : ` committed within ${last.windowMs} ms of the target time T`,
            `, ${formatDuration(mesh.at - last.target)} ago`,
          ];
  const notes = [
    ...(status.openClusters > 0 ? [`${whole(status.openClusters)} clusters have an open circuit breaker`] : []),
    ...(status.frozen.length > 0 ? [`frozen: ${status.frozen.slice(0, 4).join(', ')}`] : []),
    ...status.restrictions,
    ...mesh.asked.map(({ job, asked, text }) => `job ${job} is waiting for ${asked.join(' or ')}: ${text}`),
  ];
  return html`<section class="view" aria-label="Mesh">
    <div class="main">
      <div class="head">
        <div>
          <h1>${whole(there)} of ${whole(status.agents)} ${mesh.synthetic === true ? 'synthetic agents' : 'agents'} active</h1>
          <p class="lede">${lede}</p>
        </div>
        <dl class="facts">
          <div>
            <dt>Mean time to be ready</dt>
            <dd>${formatDuration(status.meanImpedanceMs)}</dd>
          </div>
          <div>
            <dt>Offline</dt>
            <dd class=${status.offline > 0 ? 'open' : ''}>${whole(status.offline)}</dd>
          </div>
          <div>
            <dt>Conflicts, last hour</dt>
            <dd class=${status.conflictsHour > 0 ? 'conflict' : ''}>${whole(status.conflictsHour)}</dd>
          </div>
          ${
            last?.offUs != null &&
            last.timed !== false &&
            html`<div>
              <dt>Median delay after T</dt>
              <dd>${(last.offUs.p50 / 1000).toFixed(2)} ms</dd>
            </div>`
          }
        </dl>
      </div>
      ${
        notes.length > 0 &&
        html`<ul class="notes">
          ${notes.slice(0, 5).map((note) => html`<li>${note}</li>`)}
        </ul>`
      }
      <ul class="legend">
        ${moment.counts.map((count, state) => count > 0 && html`<li key=${state}><i class=${`sw s${state}`}></i>${boot.states[state]} <b>${whole(count)}</b></li>`)}
        <li class="hint">one cell per agent; a stronger colour means a slower agent</li>
      </ul>
      <${MeshMap} moment=${moment} boot=${boot} dark=${dark} chosen=${chosen} choose=${choose} />
      ${
        last !== null &&
        last.timed !== false &&
        html`<div class="strips">
          <figure>
            <figcaption><b>Dispatch</b> when each class was sent the message, and when it was ready</figcaption>
            <${Formation} last=${last} boot=${boot} />
          </figure>
          <figure>
            <figcaption><b>Arrival</b> commit times relative to T; the ${last.windowMs} ms window is shaded</figcaption>
            <${Arrival} last=${last} />
          </figure>
        </div>`
      }
    </div>
    <aside class="inspect" aria-label="Selected sector">
      ${chosen === null ? html`<p class="dim">Select a sector on the map to see its clusters and what healing it would do.</p>` : html`<${Sector} key=${chosen} sector=${chosen} mesh=${mesh} />`}
      <h2 class="small">Incidents</h2>
      ${
        mesh.incidents.length === 0
          ? html`<p class="dim">No incidents.</p>`
          : html`<ol class="feed">
              ${mesh.incidents.map(
                ({ at, where, agents, done }) =>
                  html`<li key=${at + where}>
                    <time>${clock(at)}</time><span><b>${where}</b> ${done}, ${whole(agents)} agents</span>
                  </li>`,
              )}
            </ol>`
      }
    </aside>
  </section>`;
}

function Sector({ sector, mesh }: { readonly sector: number; readonly mesh: Mesh }): View {
  const [plan, setPlan] = useState<Answer | null>(null);
  const [done, setDone] = useState<Answer | null>(null);
  const { clustersPerSector, agentsPerCluster, cells } = mesh.moment;
  const size = clustersPerSector * agentsPerCluster;
  const mine = decode(cells).subarray(sector * size, (sector + 1) * size);
  const clusters = Array.from({ length: clustersPerSector }, (_, i) =>
    mine.subarray(i * agentsPerCluster, (i + 1) * agentsPerCluster),
  );
  const lost = mine.reduce((sum, cell) => (cell !== 255 && (cell & 7) === LOST ? sum + 1 : sum), 0);
  const all = mine.reduce((sum, cell) => (cell === 255 ? sum : sum + 1), 0);
  const target = `sector/${sector}`;
  const isFrozen = mesh.status.frozen.includes(target) || mesh.status.frozen.includes('mesh');
  // What it would do stands beside the button before anybody presses it.
  useEffect(() => void act(['heal', target], true).then(setPlan), [sector, lost > 0]);
  const press = (verb: string) => async (): Promise<void> => setDone(await act([verb, target]));
  return html`<div class="ihead">
      <h2><small>sector</small> ${sector}</h2>
      ${isFrozen && html`<span class="pill">frozen</span>`}${lost > 0 && html`<span class="pill open">${lost} offline</span>`}
    </div>
    <p class="dim">${whole(all - lost)} of ${whole(all)} agents active</p>
    <div class="clusters">
      ${clusters.map((cluster, i) => html`<div key=${i} role="img" aria-label=${`cluster ${i}: ${cluster.filter((cell) => cell !== 255 && (cell & 7) !== LOST).length} active`}>${[...cluster].map((cell) => cell !== 255 && html`<i class=${`sw s${cell & 7}`}></i>`)}</div>`)}
    </div>
    ${plan !== null && plan.says.length > 0 && html`<div class="plan"><b>Heal plan</b>${plan.says.map((line) => html`<span>${line}</span>`)}</div>`}
    <div class="acts">
      <button type="button" onClick=${press('heal')} disabled=${lost === 0}>Heal</button
      ><button type="button" onClick=${press('freeze')} disabled=${isFrozen}>Freeze</button>
    </div>
    ${done !== null && html`<${Said} answer=${done} />`}
    ${isFrozen && html`<p class="dim">To thaw it, run in a terminal: <code>skein mesh thaw ${target}</code></p>`}`;
}

export function Said({ answer }: { readonly answer: Answer }): View {
  return html`<div class=${`said ${answer.ok ? '' : 'bad'}`} role="status">
    ${answer.says.map((line) => html`<span>${line}</span>`)}${answer.next !== '' && html`<span class="dim">next: <code>${answer.next}</code></span>`}
  </div>`;
}
