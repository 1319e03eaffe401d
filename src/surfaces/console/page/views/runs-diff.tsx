/** The change of an attempt, side by side. Files and long diffs load in parts, and whatever is not shown is named. */
import {
  Clipped,
  Empty,
  Load,
  type Page,
  Pager,
  plural,
  useData,
  usePaged,
  useState,
  type View,
  visible,
  withQuery,
} from '../ui.ts';

const FILES_PER_PAGE = 25;
const OPEN_LINES_MAX = 500;
const LINE_CHARS = 2000;

interface File {
  readonly path: string;
  readonly from: string | null;
  readonly status: string;
  readonly modes: readonly string[];
  readonly binary: boolean;
  readonly added: number;
  readonly removed: number;
}

interface Files extends Page<File> {
  readonly change: string;
  readonly total: number;
}

type Side = { readonly number: number; readonly parts: readonly { readonly text: string; readonly differs: boolean }[] } | null;

interface Hunk {
  readonly head: string;
  readonly rows: readonly { readonly before: Side; readonly after: Side; readonly same: boolean }[];
}

interface Hunks extends Page<Hunk> {
  readonly omitted: string | null;
}

/** `actions` gets the commit whose files are on screen. */
export function Diff({ base, actions }: { readonly base: string; readonly actions: (change: string) => unknown }): View {
  const files = usePaged<File, Files>(`${base}/files`, { param: 'files', limit: FILES_PER_PAGE });
  const show = ({ items, change, total }: Files): View => (
    <>
      <div class="panel-head">
        <span>
          {items.length < total && `${items.length} of `}
          {plural(total, 'file')} in <code>{change.slice(0, 12)}</code>
        </span>
        <div class="row">{actions(change)}</div>
      </div>
      {items.map((file) => (
        <FileDiff key={file.path} base={base} change={change} file={file} />
      ))}
    </>
  );
  return (
    <>
      <Load of={files} empty={<Empty title="No file was changed" />}>
        {show}
      </Load>
      <Pager of={files} />
    </>
  );
}

function FileDiff({ base, change, file }: { readonly base: string; readonly change: string; readonly file: File }): View {
  const { path, from, status, modes, binary, added, removed } = file;
  const [isOpen, setOpen] = useState(added + removed <= OPEN_LINES_MAX);
  const hasNewMode = modes[0] !== modes[1] && !modes.includes('000000');
  const facts = [
    from === null ? status : `renamed from ${visible(from)}`,
    hasNewMode ? `mode ${modes.join(' → ')}` : { 120000: 'symbolic link', 160000: 'submodule' }[modes[1]!],
    binary ? 'binary' : `+${added} −${removed}`,
    !isOpen && 'collapsed',
  ];
  return (
    <details class="runs-file" open={isOpen} onToggle={(event: Event) => setOpen((event.target as HTMLDetailsElement).open)}>
      <summary>
        <b class="mono">{visible(path)}</b> <span class="dim">{facts.filter(Boolean).join(' · ')}</span>
      </summary>
      {isOpen && <Part url={withQuery(`${base}/diff`, { path })} change={change} cursor={null} />}
    </details>
  );
}

function Part({ url, change, cursor }: { readonly url: string; readonly change: string; readonly cursor: string | null }): View {
  const found = useData<Hunks>(withQuery(url, { cursor }));
  const [isContinued, setContinued] = useState(false);
  const show = ({ items, next, omitted }: Hunks): View => {
    if (omitted !== null)
      return (
        <p>
          Not shown: {omitted}. See <code>git show {change.slice(0, 12)}</code>
        </p>
      );
    if (items.length === 0) return <p class="dim">No line changed.</p>;
    const rest = isContinued ? (
      <Part url={url} change={change} cursor={next} />
    ) : (
      <p>
        <button type="button" class="button" onClick={() => setContinued(true)}>
          Show more lines
        </button>
      </p>
    );
    return (
      <>
        <table class="runs-diff">
          <colgroup>
            <col />
            <col />
            <col />
            <col />
          </colgroup>
          {items.map(hunk)}
        </table>
        {next !== null && rest}
      </>
    );
  };
  return <Load of={found}>{show}</Load>;
}

function hunk({ head, rows }: Hunk): View {
  return (
    <tbody>
      <tr>
        <th colspan={4} scope="rowgroup">
          {visible(head)}
        </th>
      </tr>
      {rows.map(({ before, after, same }) => (
        <tr>
          {cells(before, same ? ' ' : '−')}
          {cells(after, same ? ' ' : '+')}
        </tr>
      ))}
    </tbody>
  );
}

function cells(side: Side, mark: ' ' | '−' | '+'): View {
  if (side === null)
    return (
      <>
        <td />
        <td />
      </>
    );
  const kind = { ' ': undefined, '−': 'runs-old', '+': 'runs-new' }[mark];
  const parts = side.parts.map(({ text, differs }) => {
    const shown = text.length > LINE_CHARS ? <Clipped text={text} chars={LINE_CHARS} /> : visible(text.replace(/\r$/, '␍'));
    const Tag = mark === '+' ? 'ins' : 'del';
    return differs ? <Tag>{shown}</Tag> : shown;
  });
  return (
    <>
      <td class={kind}>{`${side.number} ${mark}`}</td>
      <td class={kind}>{parts}</td>
    </>
  );
}
