/**
 * Renders the events of an agent's transcript for a terminal. Control sequences in the agent's
 * output are removed.
 */
import { plural } from '../../../core/kernel/plural.ts';
import type { TranscriptEvent } from '../../../features/runs/history/transcripts.ts';
import { clean, clip, clock, type Style, type Tone } from '../../shared/terminal.ts';

const TOOL_LINES_SHOWN = 4;
const LABEL_WIDTH = 9;
const TIME_WIDTH = 7;

/** `since` is when the attempt began. Unless `full`, a tool's input and output are shortened. */
export function eventLines(
  event: TranscriptEvent,
  since: number,
  full: boolean,
  style: Style,
): string[] {
  if (event.type === 'start') return [];
  const [label, tone] = eventLabel(event);
  const indent = ' '.repeat(TIME_WIDTH + LABEL_WIDTH + 4);
  const body = full ? (event.input ?? event.text) : event.text;
  const text = event.tool === undefined || event.tool === '' ? body : `${event.tool}  ${body}`;
  let lines = text.trimEnd().split('\n');
  const isShortened = !full && (event.type === 'tool-call' || event.type === 'tool-result');
  const more = isShortened ? lines.length - TOOL_LINES_SHOWN : 0;
  if (more > 0) {
    lines = [...lines.slice(0, TOOL_LINES_SHOWN), `[${plural(more, 'more line')}: --full]`];
  }
  const time = style.paint('dim', clock(event.at - since).padStart(TIME_WIDTH));
  const lead = `${time}  ${style.paint(tone, label.padEnd(LABEL_WIDTH))}  `;
  return lines.map((line, index) => {
    const safe = clean(line.replaceAll('\t', '  ')).trimEnd();
    const shown = isShortened ? clip(style, safe, style.width - indent.length) : safe;
    return `${index === 0 ? lead : indent}${style.paint(label === 'result' ? 'dim' : 'plain', shown)}`.trimEnd();
  });
}

function eventLabel({ type, ok }: TranscriptEvent): readonly [string, Tone] {
  if (type === 'tool-call') return ['call', 'plain'];
  if (type === 'tool-result') return ok === false ? ['failed', 'conflict'] : ['result', 'dim'];
  if (type === 'denial') return ['denied', 'alarm'];
  if (type === 'retry' || type === 'truncated') return [type, 'conflict'];
  if (type === 'error' || (type === 'end' && ok === false)) return [type, 'alarm'];
  return [clean(type), type === 'message' ? 'strong' : 'dim'];
}
