/** The default rule that shortens a chat's history. It is deterministic, and calls no model. */

/**
 * The most characters of a tool's result that are tried when the newest turn is too large by
 * itself.
 */
const KEPT_CHARS_MAX = 2 ** 22;

/** How to read and shorten the history of one SDK. None of the functions changes its argument. */
export interface HistoryFormat<Item> {
  item(role: 'user' | 'assistant', text: string): Item;
  /** Replaces each tool result with what `cut` returns for its text, unless that is undefined. */
  cutResults(items: readonly Item[], cut: (text: string) => string | undefined): Item[];
  /** Removes the reasoning, and the tools that the provider has run. */
  withoutReasoning(items: readonly Item[]): Item[];
  withoutFiles(items: readonly Item[]): Item[];
}

export interface SizeLimit<Item> {
  /** Measures some items, in the unit of `maxSize`. */
  readonly size: (items: readonly Item[]) => number;
  /**
   * What the history has to fit into: estimated tokens for a prompt, or bytes for the stored state.
   */
  readonly maxSize: number;
}

/**
 * Shortens the earlier turns, the oldest first: it removes tool results and reasoning, then files,
 * then whole turns. They are left with half of the room, so that the next turns only append to the
 * prompt and the provider's cache applies again.
 */
export function compactTurns<Item>(
  turns: readonly Item[][],
  limit: SizeLimit<Item>,
  format: HistoryFormat<Item>,
): Item[][] {
  const newest = shortenNewest(turns.at(-1)!, limit, format);
  const earlier = turns.slice(0, -1);
  const sizes = earlier.map(limit.size);
  let excess =
    sizes.reduce((sum, size) => sum + size, 0) - (limit.maxSize - limit.size(newest)) / 2;
  const stages = [
    (items: Item[]): Item[] => format.cutResults(format.withoutReasoning(items), cutTo(0)),
    (items: Item[]): Item[] => format.withoutFiles(items),
    (): Item[] => [],
  ];
  let lastRemoved = -1;
  for (const shorten of stages) {
    for (let i = 0; i < earlier.length && excess > 0; i++) {
      if (sizes[i] === 0) continue;
      const size = limit.size((earlier[i] = shorten(earlier[i]!)));
      excess -= sizes[i]! - size;
      sizes[i] = size;
      if (size === 0) lastRemoved = i;
    }
  }
  // The notice has a reply, because some models accept only alternating roles.
  if (lastRemoved >= 0) {
    earlier[lastRemoved] = [
      format.item('user', '[Earlier messages are left out.]'),
      format.item('assistant', 'Understood.'),
    ];
  }
  return [...earlier, newest];
}

/**
 * The model may not have read the newest turn's tool results yet, so it gets as much of their start
 * as fits.
 */
function shortenNewest<Item>(
  items: Item[],
  { size, maxSize }: SizeLimit<Item>,
  format: HistoryFormat<Item>,
): Item[] {
  if (size(items) <= 0.9 * maxSize) return items;
  for (let chars = KEPT_CHARS_MAX; ; chars >>= 1) {
    const shortened = format.cutResults(items, cutTo(chars));
    if (chars === 0 || size(shortened) <= 0.75 * maxSize) return shortened;
  }
}

function cutTo(chars: number): (text: string) => string | undefined {
  const notice =
    chars === 0
      ? '[This result is left out to save space.]'
      : '\n[The rest of this result is left out to save space.]';
  return (text) =>
    text.length > chars + notice.length ? text.slice(0, chars).toWellFormed() + notice : undefined;
}
