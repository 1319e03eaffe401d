/** The day on a terminal: chapters, a line an hour, what compliance says, and the books beside those of the venue. Where it is piped: one document. */
import type { trading } from 'skein';
import { amount, type Amount, text } from './decimal.ts';
import type { Report } from './main.ts';
import { INSTRUMENTS } from './market.ts';
import { type Book, EMPTY, worth } from './strategy.ts';

const isTerminal = process.stdout.isTTY;
const isColoured = isTerminal && (process.env['NO_COLOR'] ?? '') === '';
const paint = (code: number, words: string): string => (isColoured ? `\u001b[${code}m${words}\u001b[0m` : words);
const dim = (words: string): string => paint(2, words);
const strong = (words: string): string => paint(1, words);
const alarm = (words: string): string => paint(31, words);
const BARS = '▁▂▃▄▅▆▇█';

export class Screen {
  readonly #profits: Amount[] = [];

  chapter(name: string, words: string): void {
    this.#say(`\n${strong(name)}\n${dim(words)}`);
  }

  note(words: string): void {
    this.#say(`  ${words}`);
  }

  hour(at: number, prices: ReadonlyMap<string, Amount>, book: Book): void {
    const owned = worth({
      ...book,
      held: Object.fromEntries(
        Object.entries(book.held).map(([symbol, { size }]) => [symbol, { size, price: text(prices.get(symbol)!) }]),
      ),
    });
    this.#profits.push(owned - amount(EMPTY.cash));
    const held = INSTRUMENTS.map(({ symbol, base }) => `${base} ${book.held[symbol]?.size ?? '0'}`.padEnd(13)).join('');
    this.#say(
      `  ${dim(new Date(at).toISOString().slice(11, 16))}  ${held}${money(this.#profits.at(-1)!).padStart(13)}  ${dim(this.#line())}`,
    );
  }

  alert({ severity, rule_id: rule, description }: trading.Alert): void {
    if (severity === 'INFO' && rule !== 'policy-trimmed') return;
    this.#say(`  ${severity === 'INFO' ? '◐' : alarm('■')} ${rule}  ${dim(description.replaceAll('trading_risk.v1/', ''))}`);
  }

  end(report: Report): void {
    if (!isTerminal) return console.log(JSON.stringify(report, null, 2));
    const { books, venue, equal, fills, agents, flow, orders } = report;
    this.chapter('Reconciliation', "the desk's books against the venue's account");
    const row = (name: string, ours: string, theirs: string): void =>
      this.#say(
        `  ${name.padEnd(8)}${ours.padStart(22)}${theirs.padStart(22)}  ${ours === theirs ? dim('equal') : alarm('differs')}`,
      );
    this.#say(dim(`${'books'.padStart(32)}${'venue'.padStart(22)}`));
    for (const { symbol, base } of INSTRUMENTS) row(base, books.held[symbol]!.size, venue.held[symbol]!.size);
    row('USDT', books.cash, venue.cash);
    row('profit', books.profit, venue.profit);
    const { trimmed, denied, rejected, expired } = orders;
    this.#say(
      `\n  ${fills} fills; orders trimmed ${trimmed}, denied ${denied}, rejected by the venue ${rejected}, partly filled or expired ${expired}`,
    );
    this.#say(`\n  ${dim('agent            messages   p50   p95 ms')}`);
    for (const { name, done, p50, p95 } of agents)
      this.#say(`  ${name.padEnd(17)}${String(done).padStart(8)}${String(p50).padStart(6)}${String(p95).padStart(6)}`);
    this.#say(
      `  ${'tick to fill'.padEnd(17)}${String(flow.done).padStart(8)}${String(flow.p50).padStart(6)}${String(flow.p95).padStart(6)}`,
    );
    const { replay, changed_portfolio: changed } = report;
    this.chapter(
      'Replay',
      'the recorded messages through the agents without side effects, then through a more risk-averse portfolio',
    );
    const isSame = replay.before === replay.after;
    this.#say(
      `  ${replay.messages} messages: ${isSame ? 'the same decisions' : alarm('different decisions')}  ${dim(replay.after.slice(0, 16))}`,
    );
    if (changed.first !== null) {
      this.#say(
        `  ${changed.differing} of ${changed.messages} decisions of the risk-averse portfolio differ; the first, at ${changed.first.took}:`,
      );
      this.#say(
        `    ${dim('recorded')} ${clipped(changed.first.expected)}\n    ${dim('replayed')} ${clipped(changed.first.actual)}`,
      );
    }
    this.#say(equal ? `\n${strong('Equal to the last digit.')}` : `\n${alarm('The books differ from the venue.')}`);
    return undefined;
  }

  #line(): string {
    const [low, high] = [this.#profits, this.#profits].map((all, at) =>
      all.reduce((a, b) => ((at === 0 ? a < b : a > b) ? a : b)),
    ) as [Amount, Amount];
    return this.#profits.map((one) => BARS[high === low ? 0 : Number(((one - low) * 7n) / (high - low))]).join('');
  }

  #say(line: string): void {
    if (isTerminal) console.log(line);
  }
}

/** Around where two texts part. */
function clipped(words: string): string {
  return words.length > 130 ? `${words.slice(0, 130)}…` : words;
}

function money(value: Amount): string {
  const [whole = '', part = ''] = text(value).split('.');
  return `${whole.replace(/(?<=\d)(?=(\d{3})+$)/g, ' ')}.${part.slice(0, 2).padEnd(2, '0')}`;
}
