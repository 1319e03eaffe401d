/** The halt button, its dialog, and the banner of active halts. */
import { act, Said } from './act.ts';
import { send } from './api.ts';
import type { Answer, Now } from './data.ts';
import { Store, useStore } from './store.ts';
import {
  type Area,
  Dialog,
  HoldButton,
  html,
  Icon,
  useEffect,
  useRefusal,
  useShortcut,
  useState,
  type View,
  whole,
} from './ui.ts';

const LOOK_MS = 5000;
const state = new Store<Now | null>(null);

export const HALT: Area = { Toolbar: HaltButton, Banner: HaltBanner };

async function look(): Promise<void> {
  const reader = (await send('/live')).body!.pipeThrough(new TextDecoderStream()).getReader();
  let text = '';
  for (let done = false; !done && !text.includes('\n');) {
    const part = await reader.read();
    [done, text] = [part.done, text + (part.value ?? '')];
  }
  await reader.cancel();
  state.set(JSON.parse(text.split('\n')[0]!) as Now);
}

function HaltBanner(): View | null {
  const halts = useStore(state)?.halts ?? [];
  if (halts.length === 0) return null;
  return html`<p class="notice tone-bad halted" role="alert">
    ${halts.map(({ id, scope, level }) => `${scope} is ${level} (${id})`).join(', ')}. To resume, run in a terminal:
    <code>skein resume ${halts[0]!.id}</code>
  </p>`;
}

function HaltButton(): View {
  const [isOpen, setOpen] = useState(false);
  useShortcut('H', 'Halt work', () => setOpen(true));
  useEffect(() => {
    const refresh = (): void => void (document.hidden || look().catch(() => {}));
    const timer = setInterval(refresh, LOOK_MS);
    refresh();
    return () => clearInterval(timer);
  }, [isOpen]);
  return html`<button type="button" class="button danger halt" onClick=${() => setOpen(true)}>
      <${Icon} name="stop" />Halt…
    </button>
    ${isOpen && html`<${HaltDialog} close=${() => setOpen(false)} />`}`;
}

function HaltDialog({ close }: { readonly close: () => void }): View {
  const { run = null, mesh = null } = useStore(state) ?? {};
  const refusal = useRefusal('operator');
  const [verb, setVerb] = useState('halt');
  const [scope, setScope] = useState('all');
  const [done, setDone] = useState<Answer | null>(null);
  const running = run !== null && run.phase !== 'finished' && run.phase !== 'stopped' ? run : null;
  const working = running?.tasks.filter((task) => task.state === 'working').length ?? 0;
  const reached = [
    ...(working > 0 ? [`${whole(working)} running in run ${running!.run}`] : []),
    ...(scope === 'all' && mesh !== null ? [`${whole(mesh.status.active)} in the mesh`] : []),
  ];
  const choice = (name: string, value: string, current: string, set: (value: string) => void, text: View | string): View =>
    html`<label
      ><input type="radio" name=${name} checked=${current === value} onChange=${() => set(value)} /><span>${text}</span></label
    >`;
  return html`<${Dialog} title="Halt work here?" onClose=${close}>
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
      ${reached.length > 0 && `Affected agents: ${reached.join(', ')}. `}To resume, you need a terminal and your signing key.
      ${refusal}
    </p>
    ${done !== null && html`<${Said} answer=${done} />`}
    <div class="row end">
      <button type="button" class="button" onClick=${close}>${done === null ? 'Keep running' : 'Close'}</button>
      <${HoldButton} disabled=${refusal !== '' || done?.ok === true} onHeld=${() => void act([verb, scope]).then(setDone)}
        >Hold to ${verb}<//
      >
    </div>
  <//>`;
}
