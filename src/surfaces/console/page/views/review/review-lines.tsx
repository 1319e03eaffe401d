/**
 * The lines of a diff, unified or split (side by side), with syntax and word highlighting. Clicking
 * a line's number opens a comment.
 *
 * A row has an old line (`before`), a new line (`after`) or both, and `same` marks an unchanged
 * row. A line consists of `parts`, in which `differs` marks the changed words. An *anchor* is a
 * string that identifies the line of a comment.
 */
import { markInvisible } from '../../components/exact.tsx';
import type { Token } from '../../components/grammars.ts';
import { type Highlighter, useHighlighter } from '../../components/highlight.ts';
import { useStore } from '../../store.ts';
import { type Content, type Schema, useMemo, type View, escapeInvisible } from '../../ui.ts';
import { commentAnchor, type ReplyDraft } from './review-drafts.ts';
import { CommentEditor } from './review-reply.tsx';

const SIDES = ['before', 'after'] as const;
/** The most characters of a line that a comment quotes. */
const QUOTE_CHARS = 200;

type Side = (typeof SIDES)[number];
type Row = Schema<'DiffRow'>;
type Line = Schema<'DiffLine'>;
type Tokens = ReadonlyMap<Line, readonly Token[]>;

interface Props {
  readonly hunks: readonly Schema<'DiffHunk'>[];
  readonly path: string;
  /** The hash of the commit that the diff belongs to. */
  readonly change: string;
  /** The reviewer's unsent reply, which holds the line comments. */
  readonly draft: ReplyDraft;
  readonly isSplit: boolean;
  /** Set if its lines take no comments. */
  readonly isReadOnly?: true;
}

export function DiffTable(props: Props): View {
  const { hunks, path, change, draft, isSplit, isReadOnly } = props;
  const highlight = useHighlighter(path.split(/[./]/).at(-1)!.toLowerCase());
  const tokens = useMemo(() => tokenizeHunks(hunks, highlight), [hunks, highlight]);
  const anchors = useStore(draft)
    .comments.filter((one) => !isReadOnly && one.path === path && one.change === change)
    .map(commentAnchor);
  // Memoized, so that typing a comment does not render the lines again.
  return useMemo(
    () => (
      <table class="diff-lines">
        <colgroup>
          <col class="diff-numbers" />
          {isSplit && <col />}
          <col class="diff-numbers" />
          <col />
        </colgroup>
        {hunks.map(({ head, rows }) => (
          <tbody>
            <tr>
              <th colspan={isSplit ? 4 : 3} scope="rowgroup">
                {markInvisible(head)}
              </th>
            </tr>
            {withMeanings(isSplit ? rows : unify(rows)).map((row) =>
              drawRow(row, props, tokens, anchors),
            )}
          </tbody>
        ))}
      </table>
    ),
    [tokens, isSplit, draft, anchors.join('\n')],
  );
}

/**
 * Spells out the meaning of a mark below the last line of each marked stretch, unless the mark has
 * notes of its own.
 */
function withMeanings(rows: readonly Row[]): Row[] {
  return rows.map((row, at) => {
    const { mark } = row;
    if (!mark || mark.notes.length > 0) return row;
    const isLike = (other: Row | undefined): boolean => other?.mark?.symbol === mark.symbol;
    if (isLike(rows[at + 1])) return row;
    const meaning = isLike(rows[at - 1])
      ? mark.meaning.replace('this line', 'these lines')
      : mark.meaning;
    return { ...row, mark: { ...mark, notes: [meaning] } };
  });
}

const markSymbol = ({ symbol, meaning }: Schema<'DiffMark'>): View => (
  <span class="diff-mark" role="img" aria-label={meaning} title={meaning}>
    {symbol}
  </span>
);

const lineText = ({ parts }: Line): string => parts.map(({ text }) => text).join('');

/** Each side of a hunk is highlighted as a whole, because comments and strings span lines. */
function tokenizeHunks(hunks: Props['hunks'], highlight: Highlighter): Tokens {
  const sides = hunks.flatMap(({ rows }) =>
    SIDES.map((side) => rows.flatMap((row) => row[side] ?? [])),
  );
  return new Map(
    sides.flatMap((lines) =>
      highlight(lines.map(lineText)).map((tokens, i) => [lines[i]!, tokens] as const),
    ),
  );
}

/**
 * Orders side-by-side rows for the unified layout. The new version of an edited line directly
 * follows its old version. Among the other changed lines of a block, the removed ones come before
 * the added ones.
 */
function unify(rows: readonly Row[]): Row[] {
  const unified: Row[] = [];
  const added: Row[] = [];
  for (const row of rows) {
    const isEdit = SIDES.some((side) => row[side]?.parts.some(({ differs }) => differs));
    if (row.same || isEdit) unified.push(...added.splice(0));
    // The mark of a row with both lines belongs to the added one.
    if (row.before !== null) {
      unified.push(row.same || row.after === null ? row : { ...row, after: null, mark: undefined });
    }
    if (row.after !== null && !row.same) (isEdit ? unified : added).push({ ...row, before: null });
  }
  return [...unified, ...added];
}

/**
 * Renders one row, and below it the editors of its comments. `anchors` identifies the lines that
 * have a comment.
 */
function drawRow(
  row: Row,
  { path, change, draft, isSplit, isReadOnly }: Props,
  tokens: Tokens,
  anchors: readonly string[],
): Content {
  // The side whose text the unified layout shows.
  const unifiedSide = row.after === null ? 'before' : 'after';
  const lineLocation = (side: Side) => ({ change, path, side, line: row[side]!.number });
  const backgroundClass = (side: Side): string =>
    row.same ? '' : row[side] === null ? 'diff-none' : `diff-${side}`;
  const openComment = (side: Side): void => {
    const text = lineText(row[side]!).trim();
    const quote = text.length > QUOTE_CHARS ? `${text.slice(0, QUOTE_CHARS)}…` : text;
    draft.open({ ...lineLocation(side), quote: escapeInvisible(quote), text: '' });
  };
  const number = (side: Side): View => {
    const line = row[side]?.number;
    const label = `Comment on ${row.same ? '' : side === 'before' ? 'removed ' : 'added '}line ${line}`;
    return (
      <td class={`diff-number ${backgroundClass(isSplit ? side : unifiedSide)}`}>
        {line === undefined || isReadOnly || (row.same && side === 'before') ? (
          line
        ) : (
          <button type="button" aria-label={label} onClick={() => openComment(side)}>
            {line}
          </button>
        )}
      </td>
    );
  };
  const code = (side: Side): View => (
    <td class={`diff-code ${backgroundClass(side)}`}>
      {side === unifiedSide && row.mark && markSymbol(row.mark)}
      {row[side] && drawLine(row[side], side, tokens.get(row[side])!)}
      {side === unifiedSide &&
        row.mark?.notes.map((note) => <span class="diff-note">{escapeInvisible(note)}</span>)}
    </td>
  );
  const editors = SIDES.map((side) => {
    const anchor = row[side] === null ? '' : commentAnchor(lineLocation(side));
    return anchors.includes(anchor) && <CommentEditor draft={draft} anchor={anchor} />;
  });
  return [
    <tr>
      {number('before')}
      {isSplit && code('before')}
      {number('after')}
      {code(isSplit ? 'after' : unifiedSide)}
    </tr>,
    editors.some(Boolean) && (
      <tr class="diff-thread">
        {isSplit ? (
          editors.map((editor) => <td colspan={2}>{editor}</td>)
        ) : (
          <td colspan={3}>{editors}</td>
        )}
      </tr>
    ),
  ];
}

/** Renders a line, splitting its syntax tokens at the borders of the changed words. */
function drawLine({ parts }: Line, side: Side, tokens: readonly Token[]): Content {
  const Mark = side === 'before' ? 'del' : 'ins';
  // The position in `tokens`: the current token, and how many of its characters have been rendered.
  let index = 0;
  let offset = 0;
  return parts.map(({ text, differs }) => {
    const pieces: Content[] = [];
    for (let remaining = text.length; remaining > 0;) {
      const token = tokens[index]!;
      const piece = token.text.slice(offset, offset + remaining);
      pieces.push(
        token.kind === undefined ? (
          markInvisible(piece)
        ) : (
          <span class={token.kind}>{markInvisible(piece)}</span>
        ),
      );
      remaining = remaining - piece.length;
      offset = offset + piece.length;
      if (offset === token.text.length) {
        index = index + 1;
        offset = 0;
      }
    }
    return differs ? <Mark>{pieces}</Mark> : pieces;
  });
}
