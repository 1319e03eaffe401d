/** The helpers that the console's Policy and Ledger sections share for showing ledger entries. */
import { Empty, link, type Page, type Paged, path, plural, type Schema, type View } from '../ui.ts';

export type Ledger = Schema<'Ledger'>;
type Scanned<T> = Page<T> & { readonly scanned: number };

export function entryLink(ledger: string, index: number): string {
  return link(path`/ledger/${ledger}/${index}`);
}

/**
 * The placeholder for a page without results. A request searches only a part of a ledger, so an
 * empty page need not be the last.
 */
export function nothingFound(
  { data, next, previous }: Paged<unknown, Scanned<unknown>>,
  what: string,
): View {
  if (next === null) return <Empty title={previous === null ? `No ${what}` : `No older ${what}`} />;
  return (
    <Empty title={`No ${what} among these ${plural(data!.scanned, 'entry', 'entries')}`}>
      Select Next to search older ones.
    </Empty>
  );
}
