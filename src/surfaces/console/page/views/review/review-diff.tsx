/**
 * The diff viewer for an agent's change: its list of files and their diffs. The files that caused
 * the change to be held for review come first, and then migrations. Lines load as they come near
 * the viewport. If a diff cannot be shown, the viewer says why.
 */
import { Exact } from '../../components/exact.tsx';
import {
  Badge,
  type Content,
  Empty,
  type Endpoint,
  IS_REPORT,
  Load,
  Pager,
  plural,
  type Schema,
  useData,
  useEffect,
  usePaged,
  useRef,
  useState,
  type View,
  withQuery,
  formatInteger,
} from '../../ui.ts';
import { type ReplyDraft, replyDraft } from './review-drafts.ts';
import { DiffTable } from './review-lines.tsx';
import { ImagePair } from './review-pictures.tsx';
import type { TaskName } from '../runs/runs-labels.tsx';

const FILES_PER_PAGE = 300;
/**
 * Files are loaded eagerly up to about this many lines, so that the browser's search covers all of
 * a small change.
 */
const EAGER_LINES = 500;
/** An estimate of the unchanged lines that a file's diff shows around its changes. */
const CONTEXT_LINES = 20;
/** How many files of a read-only diff load at once. */
const EAGER_FILES = 3;
const OPEN_IMAGES = 10;
const LAYOUT_KEY = 'skein-diff-layout';

type File = Schema<'ChangedFile'>;

interface DiffProps {
  /** The task to which line comments are sent. */
  readonly task: TaskName;
  /** The API endpoint that lists the changed files. */
  readonly files: Endpoint<Schema<'ChangedFiles'>>;
  /**
   * Returns the API endpoint for one page of a file's diff. With `whole`, the diff includes all
   * unchanged lines.
   */
  readonly diffOf: (query: {
    path: string;
    cursor: string | null;
    whole: boolean;
  }) => Endpoint<Schema<'FileDiff'>>;
  /**
   * Returns the API endpoint for both versions of an image file. Without it, images are not shown.
   */
  readonly imageOf?: (path: string) => Endpoint<Schema<'ImagePair'>>;
  /** Set if `diffOf` supports `whole`. */
  readonly hasWholeFiles?: true;
  /** The number of rounds whose changes the diff combines. Default: 1. */
  readonly rounds?: number;
  /** Renders the action buttons for the change that is on screen. */
  readonly actions: (shown: Schema<'ChangedFiles'>) => Content;
}

interface FileProps extends Pick<DiffProps, 'diffOf' | 'imageOf' | 'hasWholeFiles'> {
  readonly file: File;
  /** The hash of the change's commit. */
  readonly change: string;
  /** The reviewer's unsent reply, which holds the line comments. */
  readonly draft: ReplyDraft;
  /** True for the side-by-side layout, and false for the unified layout. */
  readonly isSplit: boolean;
  /** Whether the diff loads at once, instead of when it comes near the viewport. */
  readonly isEager: boolean;
  /** Set if its lines take no comments. */
  readonly isReadOnly?: true;
}

export function Diff({ task, files: source, actions, rounds = 1, ...rest }: DiffProps): View {
  const files = usePaged<File, Schema<'ChangedFiles'>>(
    withQuery(source, { migrationsFirst: true }),
    {
      param: 'files',
      limit: FILES_PER_PAGE,
    },
  );
  const draft = replyDraft(task);
  const [isSplit, setSplit] = useSplit();
  const show = (shown: Schema<'ChangedFiles'>): View => {
    const { items, commit = shown.change, total } = shown;
    // The diff of several rounds has other line numbers than that of the last, so a comment belongs
    // to one of them.
    const change = rounds === 1 ? shown.change : `${shown.change}+`;
    let lines = 0;
    let images = 0;
    const section = (file: File, i: number): View => {
      const isEager = lines < EAGER_LINES;
      // An open image loads at once, so only the first ones start open.
      const isFolded = file.isFolded || (file.isImage && ++images > OPEN_IMAGES);
      if (!isFolded) lines += file.added + file.removed + CONTEXT_LINES;
      return (
        <FileDiff
          key={`${change} ${file.path}`}
          id={`file-${i}`}
          {...{ ...rest, file: { ...file, isFolded }, change, draft, isSplit, isEager }}
          isReadOnly={IS_REPORT || undefined}
        />
      );
    };
    return (
      <div>
        <div class="panel-head diff-bar">
          <div class="row">
            <span>
              <b>
                {items.length < total && `${formatInteger(items.length)} of `}
                {plural(total, 'file')}
              </b>{' '}
              in {rounds === 1 ? <code>{commit.slice(0, 12)}</code> : `${rounds} rounds`}
            </span>
            <LineCounts {...shown} />
            <div class="diff-layout" role="group" aria-label="Layout">
              <button type="button" aria-pressed={!isSplit} onClick={() => setSplit(false)}>
                Unified
              </button>
              <button type="button" aria-pressed={isSplit} onClick={() => setSplit(true)}>
                Split
              </button>
            </div>
          </div>
          <div class="row">{actions(shown)}</div>
        </div>
        {total === 0 ? (
          <Empty title="No file was changed" />
        ) : (
          <div class="diff-body">
            <FileList files={items} />
            <div class="stack">{items.map(section)}</div>
          </div>
        )}
      </div>
    );
  };
  return (
    <>
      <Load of={files}>{show}</Load>
      <Pager of={files} />
    </>
  );
}

/**
 * The size and the unified diffs of a change, for a narrow column. `name` tells it apart from the
 * others on the page.
 */
export function ReadOnlyDiff(
  props: Pick<DiffProps, 'task' | 'files' | 'diffOf'> & { readonly name: string },
): View {
  const { name, task, diffOf } = props;
  const files = usePaged(props.files, { param: name, limit: FILES_PER_PAGE });
  const draft = replyDraft(task);
  const show = (shown: Schema<'ChangedFiles'>): View => (
    <>
      <p>
        <b>{plural(shown.total, 'file')}</b> <LineCounts {...shown} />
      </p>
      {/* New files come last, so that the edits of an existing file are level with those of the diff beside this one. */}
      {shown.items
        .toSorted((a, b) => Number(a.status === 'added') - Number(b.status === 'added'))
        .map((file, i) => (
          <FileDiff
            key={file.path}
            id={`${name}-file-${i}`}
            {...{
              file,
              diffOf,
              draft,
              change: shown.change,
              isSplit: false,
              isEager: i < EAGER_FILES,
            }}
            isReadOnly
          />
        ))}
    </>
  );
  return (
    <>
      <Load of={files}>{show}</Load>
      <Pager of={files} />
    </>
  );
}

/**
 * Whether the side-by-side layout is selected, and a setter. The choice is saved in `localStorage`.
 */
function useSplit(): [boolean, (isSplit: boolean) => void] {
  const syncLayout = (layout?: string): string | null => {
    try {
      if (layout !== undefined) localStorage.setItem(LAYOUT_KEY, layout);
      return localStorage.getItem(LAYOUT_KEY);
    } catch {
      return layout ?? null; // storage is disabled
    }
  };
  const [layout, setLayout] = useState(syncLayout);
  return [layout === 'split', (isSplit) => setLayout(syncLayout(isSplit ? 'split' : 'unified'))];
}

function LineCounts({ added, removed }: Pick<File, 'added' | 'removed'>): View {
  return (
    <span class="diff-size">
      {added > 0 && <span class="ansi-green">+{formatInteger(added)}</span>}{' '}
      {removed > 0 && <span class="ansi-red">−{formatInteger(removed)}</span>}
    </span>
  );
}

function FileList({ files }: { readonly files: readonly File[] }): View {
  const [filter, setFilter] = useState('');
  const scrollToFile = (i: number): void => {
    const section = document.querySelector<HTMLDetailsElement>(`#file-${i}`)!;
    section.open = true;
    section.scrollIntoView();
    section.querySelector('summary')!.focus({ preventScroll: true });
  };
  const entry = (file: File, i: number): Content => {
    const nameStart = file.path.lastIndexOf('/') + 1;
    return (
      file.path.toLowerCase().includes(filter.toLowerCase()) && (
        <button key={i} type="button" onClick={() => scrollToFile(i)}>
          <span>
            <span class="dim">
              <Exact text={file.path.slice(0, nameStart)} />
            </span>
            <wbr />
            <Exact text={file.path.slice(nameStart)} />
          </span>
          {file.heldFor.length > 0 && <Badge tone="review">held</Badge>}
          {file.role === 'migration' && <Badge tone="review">migration</Badge>}
          {file.isReproduction && <Badge>reproduction</Badge>}
          {file.hasUncheckedLines && <Badge tone="busy">unchecked</Badge>}
          <LineCounts {...file} />
        </button>
      )
    );
  };
  return (
    <nav class="diff-files" aria-label="Changed files">
      <input
        type="search"
        aria-label="Find a file"
        placeholder="Find a file"
        onInput={(event) => setFilter(event.currentTarget.value)}
      />
      {files.map(entry)}
    </nav>
  );
}

/**
 * The collapsible section for one file. `heldFor` lists the kinds of review reason that name this
 * file.
 */
function FileDiff({ id, ...props }: FileProps & { readonly id: string }): View {
  const { file, hasWholeFiles, imageOf } = props;
  const { from, status, modes, binary, heldFor, role } = file;
  const [showsWholeFile, setShowsWholeFile] = useState(false);
  const [isOpen, setOpen] = useState(!file.isFolded);
  // These are git's file modes. `000000` is the missing side of an added or deleted file.
  const hasNewMode = modes[0] !== modes[1] && !modes.includes('000000');
  const mode = hasNewMode
    ? `mode ${modes.join(' → ')}`
    : { 100755: 'executable', 120000: 'symbolic link', 160000: 'submodule' }[modes[1]!];
  return (
    <details
      id={id}
      class="diff-file"
      open={isOpen}
      onToggle={(event) => setOpen(event.currentTarget.open)}
    >
      <summary>
        <b class="mono">
          <Exact text={file.path} />
        </b>{' '}
        <span class="dim">
          <Exact
            text={[
              from === null ? status : `renamed from ${from}`,
              mode,
              role !== 'migration' && role,
            ]
              .filter(Boolean)
              .join(' · ')}
          />
        </span>{' '}
        <LineCounts {...file} />{' '}
        {heldFor.length > 0 && <Badge tone="review">held: {heldFor.join(', ')}</Badge>}{' '}
        {role === 'migration' && <Badge tone="review">migration</Badge>}{' '}
        {file.isReproduction && <Badge>reproduction</Badge>}{' '}
        {file.hasUncheckedLines && <Badge tone="busy">unchecked lines</Badge>}
      </summary>
      {isOpen &&
        (file.isImage && imageOf !== undefined ? (
          <ImagePair
            source={imageOf(file.path)}
            path={file.path}
            absent={['The file is new.', 'The file is deleted.']}
          />
        ) : (
          <DiffPage key={showsWholeFile} {...props} isWhole={showsWholeFile} cursor={null} />
        ))}
      {isOpen &&
        hasWholeFiles &&
        !IS_REPORT &&
        !binary &&
        !modes.includes('000000') &&
        file.added + file.removed > 0 && (
          <button
            type="button"
            class="diff-expand"
            onClick={() => setShowsWholeFile(!showsWholeFile)}
          >
            {showsWholeFile ? 'Show only the changes' : 'Show the whole file'}
          </button>
        )}
    </details>
  );
}

/**
 * One page of a file's diff, followed by the next page if there is one. It is a placeholder until
 * it comes near the viewport.
 */
function DiffPage(
  props: FileProps & { readonly isWhole: boolean; readonly cursor: string | null },
): View {
  const { file, change, diffOf: diffEndpoint, cursor, isWhole } = props;
  const [shouldLoad, setShouldLoad] = useState(props.isEager);
  const found = useData(
    shouldLoad ? diffEndpoint({ path: file.path, cursor, whole: isWhole }) : null,
  );
  const placeholderRef = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const observer = new IntersectionObserver(
      (entries) => entries.some((one) => one.isIntersecting) && setShouldLoad(true),
      {
        rootMargin: '0px 0px 1500px',
      },
    );
    if (placeholderRef.current !== null) observer.observe(placeholderRef.current);
    return () => observer.disconnect();
  }, []);
  if (found.state === 'loading') {
    return (
      <div
        ref={placeholderRef}
        class="diff-space"
        style={{ minHeight: `${Math.min(100, 2 + file.added + file.removed)}lh` }}
      >
        <button type="button" class="diff-expand" onClick={() => setShouldLoad(true)}>
          {shouldLoad ? 'Loading…' : 'Show more lines'}
        </button>
      </div>
    );
  }
  const show = ({ items, next, omitted }: Schema<'FileDiff'>): View => {
    if (omitted !== null) {
      return (
        <p>
          Not shown: {omitted}. See <code>git show {change.slice(0, 12)}</code>
        </p>
      );
    }
    if (items.length === 0) return <p class="dim">No line changed.</p>;
    return (
      <>
        <DiffTable {...props} path={file.path} hunks={items} />
        {next !== null && <DiffPage {...props} isEager={false} cursor={next} />}
      </>
    );
  };
  return <Load of={found}>{show}</Load>;
}
