/**
 * The frame around every view of the console: the top bar, the navigation, the connection status
 * and the keyboard help.
 */
import { useErrorBoundary, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { toProblem } from './api.ts';
import type { Area } from './area.ts';
import { isDark, toggleTheme } from './color-scheme.ts';
import { Dialog, Overlays } from './components/dialog.tsx';
import { Icon, type IconName } from './components/icons.tsx';
import { Facts, PageHeader } from './components/layout.tsx';
import { Failure } from './components/failure.tsx';
import { Empty } from './components/states.tsx';
import { formatClockTime, type Content, type View } from './format.ts';
import { moveRow, shortcuts, useShortcut } from './keyboard.ts';
import { link, match, navigate, place } from './router.ts';
import { useSession } from './session.ts';
import { disconnectedAt, reconnect } from './sources.ts';
import { useStore } from './store.ts';

interface Section {
  readonly id: IconName;
  readonly title: string;
  /** The key that opens the section when it is pressed after `g`. */
  readonly key: string;
}

const SECTIONS: readonly Section[] = [
  { id: 'inbox', title: 'Inbox', key: 'i' },
  { id: 'runs', title: 'Runs', key: 'r' },
  { id: 'fleets', title: 'Fleets', key: 'f' },
  { id: 'spending', title: 'Spending', key: 's' },
  { id: 'memory', title: 'Memory', key: 'm' },
  { id: 'policy', title: 'Policy', key: 'p' },
  { id: 'ledger', title: 'Ledger', key: 'l' },
  { id: 'mesh', title: 'Mesh', key: 'e' },
];

interface Props {
  /**
   * The console's features. Each may add views, a banner, a toolbar item and a count in the
   * navigation.
   */
  readonly areas: readonly Area[];
}

export function availableSections(areas: readonly Area[]): readonly Section[] {
  return SECTIONS.filter(({ id }) => areas.some(({ views }) => views?.[`/${id}`] !== undefined));
}

/**
 * `place` holds the current route, and `disconnectedAt` the time at which the connection to the
 * server was lost, or null.
 */
export function Frame({ areas }: Props): View {
  const { path } = useStore(place);
  const disconnectedSince = useStore(disconnectedAt);
  const main = useRef<HTMLElement>(null);
  const previousPath = useRef(path);
  const section = SECTIONS.find(({ id }) => id === path.split('/')[1]);
  useLayoutEffect(() => {
    if (previousPath.current !== path) main.current!.focus({ preventScroll: true });
    previousPath.current = path;
    scrollTo(0, 0);
  }, [path]);
  useShortcut('j', 'Next row', () => moveRow(1));
  useShortcut('k', 'Previous row', () => moveRow(-1));
  useShortcut('/', 'Search', () =>
    (
      main.current!.querySelector<HTMLElement>('input[type=search]') ??
      document.querySelector<HTMLElement>('.top input')
    )?.focus(),
  );
  useShortcut('Escape', 'Close a dialog, or go up one level', () =>
    main.current!.querySelector<HTMLElement>('.trail a:last-child')?.click(),
  );
  const skip = (event: Event): void => {
    // Following `#main` would change the route, which is kept in the URL's fragment.
    event.preventDefault();
    main.current!.focus();
  };
  return (
    <>
      <a class="skip" href="#main" onClick={skip}>
        Skip to content
      </a>
      <TopBar areas={areas} isLost={disconnectedSince !== null} />
      <nav class="rail" aria-label="Sections">
        {availableSections(areas).map((one) => (
          <SectionLink areas={areas} section={one} isCurrent={one === section} />
        ))}
      </nav>
      <main id="main" ref={main} tabindex={-1}>
        {disconnectedSince !== null && (
          <div class="notice tone-busy row lost" role="alert">
            <span>
              <b>Disconnected since {formatClockTime(disconnectedSince)}.</b> The server has stopped
              or is unreachable, so this page may be out of date. Reconnecting…
            </span>
            <button type="button" class="button" onClick={reconnect}>
              Retry now
            </button>
          </div>
        )}
        {areas.map(
          ({ Banner }) =>
            Banner && (
              <ErrorBoundary>
                <Banner />
              </ErrorBoundary>
            ),
        )}
        <h1 class="hidden untitled">{section?.title ?? 'Console'}</h1>
        <div key={path} class={`view stack ${disconnectedSince === null ? '' : 'stale'}`}>
          <ErrorBoundary>
            <CurrentView areas={areas} path={path} />
          </ErrorBoundary>
        </div>
        <Overlays />
      </main>
    </>
  );
}

/**
 * Renders the view whose pattern matches the path. If several match, the one with the most literal
 * segments wins.
 */
function CurrentView({ areas, path }: Props & { readonly path: string }): View {
  const { query } = useStore(place);
  const literalSegmentCount = (pattern: string): number => pattern.split(/\/(?!:)/).length;
  const [found] = areas
    .flatMap(({ views = {} }) => Object.entries(views))
    .filter(([pattern]) => match(pattern, path) !== null)
    .toSorted(([a], [b]) => literalSegmentCount(b) - literalSegmentCount(a));
  if (found !== undefined) {
    const [pattern, Found] = found;
    return <Found params={match(pattern, path)!} query={query} />;
  }
  return (
    <>
      <PageHeader title="Not found" />
      <Empty title="The console has no such page">Choose a section, or check the link.</Empty>
    </>
  );
}

/**
 * An error boundary, so that a part that fails to render leaves the rest of the page, and its halt
 * button, usable.
 */
function ErrorBoundary({ children }: { readonly children: Content }): Content {
  const [error, reset] = useErrorBoundary((thrown) => reportError(thrown)) as [unknown, () => void];
  if (error === undefined) return children;
  return (
    <Failure problem={{ ...toProblem(error), next: 'The console could not draw this part.' }}>
      <button type="button" class="button" onClick={reset}>
        Try again
      </button>
    </Failure>
  );
}

function SectionLink({
  areas,
  section,
  isCurrent,
}: Props & { readonly section: Section; readonly isCurrent: boolean }): View {
  const { id, title, key } = section;
  const count = areas.find(({ counts }) => counts?.[id] !== undefined)?.counts![id]!() ?? 0;
  useShortcut(`g ${key}`, `Go to ${title}`, () => navigate(link(`/${id}`)));
  return (
    <a href={link(`/${id}`)} aria-current={isCurrent ? 'page' : undefined}>
      <Icon name={id} />
      {title} {count !== 0 && <span class="count">{count}</span>}
    </a>
  );
}

function TopBar({ areas, isLost }: Props & { readonly isLost: boolean }): View {
  const { home, repository, cluster, version, person } = useSession();
  const [dialog, setDialog] = useState<'help' | 'account' | null>(null);
  const theme = `Use the ${useStore(isDark) ? 'light' : 'dark'} theme`;
  useShortcut('?', 'Show the shortcuts', () => setDialog('help'));
  const close = (): void => setDialog(null);
  const closeButton = (
    <div class="row end">
      <button type="button" class="button" onClick={close}>
        Close
      </button>
    </div>
  );
  const directory = repository ?? home.replace(/\/\.skein$/, '');
  return (
    <header class="top">
      <Brand />
      <span class="where" title={directory}>
        {directory.split('/').at(-1)}
      </span>
      {areas.some(({ views }) => views?.['/search'] !== undefined) && <TopSearch />}
      <span
        class={`connection tone-${isLost ? 'bad' : 'ok'}`}
        data-state={isLost ? 'disconnected' : 'connected'}
      >
        {isLost ? 'disconnected' : 'live'}
      </span>
      <button
        type="button"
        class="tool keys"
        aria-label="Keyboard shortcuts"
        title="Keyboard shortcuts"
        onClick={() => setDialog('help')}
      >
        <Icon name="help" />
      </button>
      <button type="button" class="tool" aria-label={theme} title={theme} onClick={toggleTheme}>
        <Icon name="theme" />
      </button>
      <button
        type="button"
        class="tool person"
        title={`Signed in as ${person.name}`}
        onClick={() => setDialog('account')}
      >
        <Icon name="person" />
        <span>
          {person.name} <span class="dim">{person.roles.join(', ')}</span>
        </span>
      </button>
      {areas.map(
        ({ Toolbar }) =>
          Toolbar && (
            <ErrorBoundary>
              <Toolbar />
            </ErrorBoundary>
          ),
      )}
      {dialog === 'help' && (
        <Dialog title="Keyboard shortcuts" onClose={close}>
          <Shortcuts />
          {closeButton}
        </Dialog>
      )}
      {dialog === 'account' && (
        <Dialog title={person.name} onClose={close}>
          <Facts
            of={{
              Roles: person.roles.join(', '),
              'Signed in with': person.how,
              Repository: repository,
              'State directory': home,
              Cluster: cluster.join(', '),
              Version: version,
            }}
          />
          {areas.map(({ Account }) => Account && <Account />)}
          {closeButton}
        </Dialog>
      )}
    </header>
  );
}

/** The search box of the top bar. On a phone only its link to the search page is shown. */
function TopSearch(): View {
  const input = useRef<HTMLInputElement>(null);
  const submit = (event: Event): void => {
    event.preventDefault();
    navigate(link('/search', { q: input.current!.value.trim() }));
    input.current!.value = '';
  };
  return (
    <form class="top-search" onSubmit={submit}>
      <a class="tool" href={link('/search')} aria-label="Look up a task or message">
        <Icon name="search" />
      </a>
      <input
        ref={input}
        aria-label="Find anywhere"
        placeholder="Find a task, a message or a user"
        enterkeyhint="search"
      />
    </form>
  );
}

function Shortcuts(): View {
  return (
    <dl class="facts">
      {useStore(shortcuts).map(({ keys, title }) => (
        <>
          <dt>
            {keys.split(' ').map((key) => (
              <>
                <kbd>{key}</kbd>{' '}
              </>
            ))}
          </dt>
          <dd>{title}</dd>
        </>
      ))}
    </dl>
  );
}

export function Brand(): View {
  // The logo is a skein of geese in flight. Each is a dot, as x, y and radius.
  const birds = [
    [22, 10, 2.6],
    [15, 7.4, 2],
    [15, 12.6, 2],
    [8.6, 5, 1.6],
    [8.6, 15, 1.6],
    [3, 2.8, 1.2],
    [3, 17.2, 1.2],
  ];
  return (
    <b class="brand">
      <svg viewBox="0 0 28 20" width="28" height="20" aria-hidden="true">
        {birds.map(([x, y, r]) => (
          <circle cx={x} cy={y} r={r} />
        ))}
      </svg>
      skein
    </b>
  );
}
