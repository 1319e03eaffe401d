/**
 * Shows text or JSON that a person is asked to approve. Nothing is folded or clipped, and every invisible character is marked.
 */
import { INVISIBLE } from '../../../../core/structures/invisible-text.ts';
import { type Content, plural, type View } from '../format.ts';
import { Notice } from './layout.tsx';
import './values.css';

const RUNS = new RegExp(`((?:${INVISIBLE.source}){1,1000})`, 'u');
/** Unicode's tag characters mirror ASCII at this offset, and models read them as text. */
const TAGS = 0xe0000;

export function Exact({ text }: { readonly text: string }): View {
  return <>{markInvisible(text)}</>;
}

export function markInvisible(text: string): Content {
  const parts = text.split(RUNS);
  return parts.length === 1
    ? text
    : parts.map((part, i) => (i % 2 === 0 ? part : <mark class="invisible">{nameCharacters(part)}</mark>));
}

export function ExactJson({ value, label }: { readonly value: unknown; readonly label: string }): View {
  const text = JSON.stringify(value, null, 2);
  const count = text.match(INVISIBLE)?.length ?? 0;
  return (
    <>
      {count > 0 && <Notice tone="busy">This contains {plural(count, 'invisible character')}, marked below.</Notice>}
      <div class="code exact" role="group" aria-label={label}>
        <Exact text={text} />
      </div>
    </>
  );
}

function nameCharacters(run: string): string {
  if (run === '\r') return 'CR';
  const name = (part: string): string => {
    const codes = Array.from(part, (char) => char.codePointAt(0)!);
    if (codes.length > 1) return `hidden text “${String.fromCodePoint(...codes.map((code) => code - TAGS))}”`;
    return `U+${codes[0]!.toString(16).toUpperCase().padStart(4, '0')}`;
  };
  return run
    .match(/[\u{e0020}-\u{e007e}]+|./gsu)!
    .map(name)
    .join(' ');
}
