/** The console: the mesh and the runs of one place as they are now, one line for questions, and one gesture that stops. */
import { html, render, useEffect, useRef, useState } from 'htm/preact/standalone';
import { type View, whole } from './figures.ts';
import type { Answer, Boot, Now } from './data.ts';
import { MeshView, Said } from './mesh.ts';
import { RunsView } from './runs.ts';
import { act, follow } from './wire.ts';

const HOLD_MS = 800;
const boot = JSON.parse(document.querySelector('#boot')!.textContent) as Boot;
const scheme = matchMedia('(prefers-color-scheme: dark)');
let asked: string | null = null;

function App(): View {
  const [now, setNow] = useState<Now | null>(null);
  const [gone, setGone] = useState('');
  const [view, setView] = useState<'mesh' | 'runs' | null>(null);
  const [dark, setDark] = useState(scheme.matches);
  const [said, setSaid] = useState<Answer | null>(null);
  const line = useRef<HTMLInputElement>(null);
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => {
    void follow(
      () => asked,
      (next, why) => {
        if (next !== null) setNow(next);
        setGone(why);
      },
    );
    scheme.addEventListener('change', () => setDark(scheme.matches));
    document.addEventListener('keydown', (event) => {
      if (event.target instanceof HTMLInputElement || event.ctrlKey || event.metaKey || event.altKey) return;
      if (event.key === '/') {
        event.preventDefault();
        line.current?.focus();
      }
      if (event.key === 'H') dialog.current?.showModal();
    });
  }, []);
  useEffect(() => void (document.documentElement.dataset['theme'] = dark ? 'dark' : 'light'), [dark]);
  if (now === null) return html`<main class="wait"><p>${gone === '' ? 'loading' : gone}</p></main>`;
  const shown = view ?? (now.mesh === null ? 'runs' : 'mesh');
  const ask = async (event: Event): Promise<void> => {
    event.preventDefault();
    const words = line.current!.value.trim();
    line.current!.select(); // what is typed next replaces it
    if (words !== '') setSaid(await act(['say', words]));
  };
  const tab = (name: 'mesh' | 'runs', text: string): View =>
    html`<button type="button" aria-current=${shown === name} onClick=${() => setView(name)}>${text}</button>`;
  return html`<header class="top">
      <b class="brand">skein</b>
      <nav aria-label="Views">${now.mesh !== null && tab('mesh', 'Mesh')}${tab('runs', 'Runs')}</nav>
      ${now.mesh !== null && html`<span class=${`pill ${now.mesh.status.mode === 'FULL' ? 'ready' : 'open'}`}>${now.mesh.status.mode}</span>`}
      ${now.mesh !== null && html`<form onSubmit=${ask}><input ref=${line} type="search" aria-label="Ask or command" placeholder="Ask or command: what is happening in sector 7?" /><kbd>/</kbd></form>`}
      <span class=${`live ${gone === '' ? '' : 'stale'}`} role="status">${gone === '' ? 'live' : gone}</span>
      <button type="button" class="theme" onClick=${() => setDark(!dark)}>${dark ? 'Light' : 'Dark'}</button>
      <button type="button" class="halt" onClick=${() => dialog.current!.showModal()}>Halt…</button>
    </header>
    ${now.halts.length > 0 && html`<p class="halted" role="alert">${now.halts.map(({ id, scope, level }) => `${scope} is ${level} (${id})`).join(', ')}. To resume, run in a terminal: <code>skein resume ${now.halts[0]!.id}</code></p>`}
    ${said !== null && html`<div class="answer"><${Said} answer=${said} /><button type="button" onClick=${() => setSaid(null)}>Close</button></div>`}
    <main id="main" tabindex="-1">
      ${shown === 'mesh' && now.mesh !== null ? html`<${MeshView} mesh=${now.mesh} boot=${boot} dark=${dark} />` : html`<${RunsView} runs=${now.runs} run=${now.run} choose=${(run: string) => (asked = run)} />`}
    </main>
    <${HaltDialog} dialog=${dialog} now=${now} />`;
}

function HaltDialog({ dialog, now }: { readonly dialog: { current: HTMLDialogElement | null }; readonly now: Now }): View {
  const [verb, setVerb] = useState('halt');
  const [scope, setScope] = useState('all');
  const [done, setDone] = useState<Answer | null>(null);
  const timer = useRef(0);
  const [held, setHeld] = useState(false);
  const running = now.run !== null && now.run.phase !== 'finished' && now.run.phase !== 'stopped' ? now.run : null;
  const working = running?.tasks.filter(({ state }) => state === 'working').length ?? 0;
  const reached = [
    ...(working > 0 ? [`${whole(working)} running in run ${running!.run}`] : []),
    ...(scope === 'all' && now.mesh !== null ? [`${whole(now.mesh.status.active)} in the mesh`] : []),
  ];
  const press = (): void => {
    if (held) return;
    setHeld(true);
    timer.current = window.setTimeout(() => void act([verb, scope]).then(setDone), HOLD_MS);
  };
  const leave = (): void => {
    clearTimeout(timer.current);
    setHeld(false);
  };
  const isKey = (event: KeyboardEvent): boolean => event.key === 'Enter' || event.key === ' ';
  const choice = (name: string, value: string, current: string, set: (value: string) => void, text: View | string): View =>
    html`<label
      ><input type="radio" name=${name} checked=${current === value} onChange=${() => set(value)} /><span>${text}</span></label
    >`;
  return html`<dialog ref=${dialog} aria-labelledby="halt-title" onClose=${() => setDone(null)}>
    <h2 id="halt-title">Halt work here?</h2>
    <fieldset>
      <legend>Level</legend>
      ${choice('level', 'reduce', verb, setVerb, html`<b>Reduce</b> finish running work, start nothing new`)}
      ${choice('level', 'halt', verb, setVerb, html`<b>Halt</b> stop every program now, keep saved state`)}
    </fieldset>
    <fieldset>
      <legend>Scope</legend>
      ${choice('scope', 'all', scope, setScope, 'everything in this directory')}
      ${running !== null && choice('scope', `run/${running.run}`, scope, setScope, `run ${running.run}`)}
    </fieldset>
    <p class="dim">
      ${reached.length === 0 ? 'No agents are running.' : `Affected agents: ${reached.join(', ')}.`} To resume, you need a
      terminal and your signing key.
    </p>
    ${done !== null && html`<${Said} answer=${done} />`}
    <div class="acts">
      <button type="button" onClick=${() => dialog.current!.close()}>${done === null ? 'Keep running' : 'Close'}</button>
      <button
        type="button"
        class=${`hold ${held ? 'held' : ''}`}
        disabled=${done?.ok === true}
        onPointerDown=${press}
        onPointerUp=${leave}
        onPointerLeave=${leave}
        onKeyDown=${(event: KeyboardEvent) => isKey(event) && press()}
        onKeyUp=${(event: KeyboardEvent) => isKey(event) && leave()}
      >
        Hold to ${verb}
      </button>
    </div>
  </dialog>`;
}

render(html`<${App} />`, document.querySelector('#app')!);
