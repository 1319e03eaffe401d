/**
 * Renders terminal output with its ANSI colours. Each colour becomes the theme's nearest readable
 * one, so no escape sequence can hide text.
 */
import Anser from 'anser';
import { type View, escapeInvisible } from '../format.ts';
import './code-colors.css';

/** Indexed by three bits: 1 for red, 2 for green and 4 for blue. Black and white have no name. */
const HUES = ['', 'red', 'green', 'yellow', 'blue', 'magenta', 'cyan', ''];
/** A colour counts as grey if its RGB channels differ by less than this. */
const GREY_SPREAD = 40;
/* oxlint-disable no-control-regex -- terminal sequences start with ESC */
const CURSOR_SEQUENCE = /\u001b\[[\d;?]*[A-HJKhl]/g;
const OTHER_ESCAPE = /\u001b(?!\[[\d;]*m)/g;
/* oxlint-enable no-control-regex */

export function Ansi({ text }: { readonly text: string }): View {
  // Text that a progress bar would overwrite with a carriage return is kept, on a line of its own.
  const colored = text
    .replaceAll(CURSOR_SEQUENCE, '')
    .replaceAll(OTHER_ESCAPE, escapeInvisible)
    .replaceAll(/\r\n?/g, '\n');
  const draw = ({ content, fg, bg, decorations }: Anser.AnserJsonEntry): View => {
    const styles = [nearestHue(fg) || nearestHue(bg), ...decorations].filter(Boolean);
    return (
      <span class={styles.map((name) => `ansi-${name}`).join(' ') || undefined}>
        {escapeInvisible(content)}
      </span>
    );
  };
  return <>{Anser.ansiToJson(colored, { remove_empty: true }).map(draw)}</>;
}

/**
 * The name of the nearest hue for an RGB colour such as `0, 187, 0`, or an empty string for a grey.
 */
function nearestHue(color: string | null): string {
  const channels = (color ?? '0').split(',').map(Number);
  const least = Math.min(...channels);
  const most = Math.max(...channels);
  if (most - least < GREY_SPREAD) return '';
  return (
    HUES[channels.reduce((bits, value, i) => bits + (2 * value > least + most ? 2 ** i : 0), 0)] ??
    ''
  );
}
