/** Tables and paging. `j`, `k` and the arrow keys move between rows, and Enter opens one. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { type Content, type View, formatInteger } from '../format.ts';
import type { Paged } from '../resources.ts';
import { navigate } from '../router.ts';
import { Load } from './states.tsx';
import './table.css';

const ROWS_PER_PAGE = 100;

export interface Column<T> {
  readonly title: string;
  readonly cell: (row: T) => Content;
  /**
   * `number` aligns right, and `wide` takes the spare width. `optional` is dimmed when the table is
   * so narrow that each row becomes a card.
   */
  readonly kind?: 'number' | 'wide' | 'optional';
}

export interface TableProps<T> {
  readonly label: string;
  readonly columns: readonly Column<T>[];
  /**
   * All rows, which the table then splits into pages itself. Pass either this or `paged`, which
   * loads one page at a time from the server.
   */
  readonly rows?: readonly T[];
  readonly paged?: Paged<T>;
  readonly empty?: Content;
  /**
   * A stable key for each row. Needed if rows can change their order and their cells have state.
   */
  readonly rowKey?: (row: T) => string | number;
  /** Makes the first cell a link, and the row clickable. */
  readonly href?: (row: T) => string;
  readonly isCurrent?: (row: T) => boolean;
}

export function Table<T>(props: TableProps<T>): View {
  const { paged, rows = [], empty } = props;
  const [requestedPage, setPage] = useState(0);
  if (paged !== undefined) {
    return (
      <>
        <Load of={paged} empty={empty}>
          {() => renderTable(props, paged.data!.items)}
        </Load>
        <Pager of={paged} />
      </>
    );
  }
  if (rows.length === 0 && empty !== undefined) return <>{empty}</>;
  const page = Math.max(0, Math.min(requestedPage, Math.ceil(rows.length / ROWS_PER_PAGE) - 1));
  const from = page * ROWS_PER_PAGE;
  const to = Math.min(rows.length, (page + 1) * ROWS_PER_PAGE);
  const pages = {
    previous: page > 0 ? () => setPage(page - 1) : null,
    next: to < rows.length ? () => setPage(page + 1) : null,
  };
  return (
    <>
      {renderTable(props, rows.slice(from, to))}
      <Pager of={{ ...pages, knowsPrevious: true }}>
        {formatInteger(from + 1)}–{formatInteger(to)} of {formatInteger(rows.length)}
      </Pager>
    </>
  );
}

export function Pager(props: {
  readonly of: Pick<Paged<unknown>, 'next' | 'previous' | 'knowsPrevious'>;
  readonly children?: Content;
}): View | null {
  const { next, previous, knowsPrevious } = props.of;
  if (next === null && previous === null) return null;
  const button = (label: string, go: (() => void) | null): View => (
    <button type="button" class="button" aria-disabled={go === null} onClick={() => go?.()}>
      {label}
    </button>
  );
  return (
    <div class="pager">
      <span class="dim">{props.children}</span>
      {button(knowsPrevious ? 'Previous' : 'First page', previous)}
      {button('Next', next)}
    </div>
  );
}

function renderTable<T>(
  { label, columns, rowKey, href, isCurrent }: TableProps<T>,
  rows: readonly T[],
): View {
  // A click on a row follows its link, unless the click was on a control or the user has selected
  // text.
  const open = (event: MouseEvent, row: T): void => {
    const isControl =
      (event.target as Element).closest('a, button, input, select, summary, dialog') !== null;
    if (href !== undefined && !isControl && getSelection()?.isCollapsed !== false) {
      navigate(href(row));
    }
  };
  return (
    <Fitted label={label}>
      <table>
        <thead>
          <tr>
            {columns.map(({ title, kind }) => (
              <th scope="col" class={kind}>
                {title || <span class="hidden">Actions</span>}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row, i) => (
            <tr
              key={rowKey?.(row) ?? i}
              data-row
              class={href && 'linked'}
              aria-current={isCurrent?.(row)}
              onClick={(event: MouseEvent) => open(event, row)}
            >
              {columns.map(({ title, cell, kind }, at) => (
                <td class={kind} data-title={title}>
                  {at === 0 && href ? <a href={href(row)}>{cell(row)}</a> : cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </Fitted>
  );
}

/**
 * Fits a table to its container without cutting off a column. A table that is too wide wraps its
 * cells, and if that is not enough, each row becomes a card.
 */
function Fitted({ label, children }: { readonly label: string; readonly children: View }): View {
  const box = useRef<HTMLDivElement>(null);
  const fit = (): void => {
    const element = box.current;
    if (element === null) return;
    for (const layout of ['columns', 'wrapped', 'stacked']) {
      element.dataset['layout'] = layout;
      if (element.scrollWidth <= element.clientWidth) return;
    }
  };
  useLayoutEffect(fit);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(() => requestAnimationFrame(fit));
    observer.observe(box.current!);
    return () => observer.disconnect();
  }, []);
  return (
    <div ref={box} class="table" role="group" aria-label={label} tabindex={0}>
      {children}
    </div>
  );
}
