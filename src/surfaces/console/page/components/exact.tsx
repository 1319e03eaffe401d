/**
 * Shows text or JSON that a person is asked to approve. Nothing is folded or clipped, and every
 * invisible character is marked.
 */
import type { ExactField } from '../../../../core/structures/data-summary.ts';
import { INVISIBLE } from '../../../../core/structures/invisible-text.ts';
import { type Content, plural, type View } from '../format.ts';
import { Notice } from './layout.tsx';
import './values.css';

/**
 * Matches a sequence of invisible characters. Because of the capture group, `split` returns those
 * sequences at the odd indexes.
 */
const INVISIBLE_SEQUENCE = new RegExp(`((?:${INVISIBLE.source}){1,1000})`, 'u');
/**
 * Unicode's invisible tag characters mirror ASCII at this offset. Language models read them as
 * text, so they can hide instructions.
 */
const TAG_OFFSET = 0xe0000;

export function Exact({ text }: { readonly text: string }): View {
  return <>{markInvisible(text)}</>;
}

export function markInvisible(text: string): Content {
  const parts = text.split(INVISIBLE_SEQUENCE);
  return parts.length === 1
    ? text
    : parts.map((part, i) =>
        i % 2 === 0 ? part : <mark class="invisible">{nameCharacters(part)}</mark>,
      );
}

export function ExactArguments({ fields }: { readonly fields: readonly ExactField[] }): View {
  if (fields.length === 0) return <p class="dim">No arguments</p>;
  return (
    <>
      {invisibleNotice(fields.join())}
      <dl class="facts arguments">
        {fields.map(([name, text]) => (
          <>
            <dt>{markInvisible(name)}</dt>
            <dd>{markInvisible(text)}</dd>
          </>
        ))}
      </dl>
    </>
  );
}

function invisibleNotice(text: string): Content {
  const count = text.match(INVISIBLE)?.length ?? 0;
  return (
    count > 0 && (
      <Notice tone="busy">
        This contains {plural(count, 'invisible character')}, marked below.
      </Notice>
    )
  );
}

export function ExactJson({
  value,
  label,
}: {
  readonly value: unknown;
  readonly label: string;
}): View {
  const text = JSON.stringify(value, null, 2);
  return (
    <>
      {invisibleNotice(text)}
      <div class="code exact" role="group" aria-label={label}>
        <Exact text={text} />
      </div>
    </>
  );
}

/**
 * Describes invisible characters by their code points. A sequence of tag characters is decoded to
 * the text that it hides.
 */
function nameCharacters(run: string): string {
  if (run === '\r') return 'CR';
  const name = (part: string): string => {
    const codes = Array.from(part, (char) => char.codePointAt(0)!);
    if (codes.length > 1) {
      return `hidden text “${String.fromCodePoint(...codes.map((code) => code - TAG_OFFSET))}”`;
    }
    return `U+${codes[0]!.toString(16).toUpperCase().padStart(4, '0')}`;
  };
  return run
    .match(/[\u{e0020}-\u{e007e}]+|./gsu)!
    .map(name)
    .join(' ');
}
