/**
 * The entry point of a run's HTML report, which shows the console's pages of that run and its
 * tasks.
 */
import { REPORT } from './report-data.ts';
import './styles/index.css';
import { render } from 'preact';
import { useLayoutEffect } from 'preact/hooks';
import { isDark, toggleTheme } from './color-scheme.ts';
import { Icon } from './components/icons.tsx';
import { plural, type View } from './format.ts';
import { Brand } from './frame.tsx';
import { match, place, readPlace } from './router.ts';
import { session } from './session.ts';
import { useStore } from './store.ts';
import { RunView } from './views/runs/runs-run.tsx';
import { TaskView } from './views/runs/runs-task.tsx';
import './views/runs/runs.css';

function Report(): View {
  const { run, repository, version, writtenAt, ledger } = REPORT;
  const { path, query } = useStore(place);
  const task = match('/runs/:run/tasks/:task', path)?.['task'];
  const theme = `Use the ${useStore(isDark) ? 'light' : 'dark'} theme`;
  useLayoutEffect(() => scrollTo(0, 0), [path]);
  const verification =
    ledger === null
      ? 'The ledger could not be read.'
      : ledger.isSound
        ? `The ledger of ${plural(ledger.entries, 'entry', 'entries')} was verified, with the root ${ledger.root.slice(0, 16)}.`
        : 'The ledger failed its verification.';
  return (
    <>
      <header class="top">
        <Brand />
        <span class="where">{repository}</span>
        <span class="report-time dim">
          Report of {writtenAt.slice(0, 16).replace('T', ' ')} UTC
        </span>
        <button type="button" class="tool" aria-label={theme} title={theme} onClick={toggleTheme}>
          <Icon name="theme" />
        </button>
      </header>
      <main id="main" class="report">
        <div key={path} class="view stack">
          {task === undefined ? (
            <RunView params={{ run }} query={query} />
          ) : (
            <TaskView params={{ run, task }} query={query} />
          )}
          <p class={ledger?.isSound === true ? 'dim' : 'notice tone-bad'}>
            {verification} <code>skein verify {run}</code> checks it again, and{' '}
            <code>skein console</code> shows the present state. Written by Skein {version}.
          </p>
        </div>
      </main>
    </>
  );
}

session.set({
  version: REPORT.version,
  home: '',
  repository: null,
  cluster: [],
  person: { name: '', roles: [], how: '' },
});
addEventListener('hashchange', () => place.set(readPlace()));
render(<Report />, document.querySelector('#app')!);
