/**
 * Finds how to read an agent's output. Presets bring their own formats, and the others are defined
 * here.
 */
import type { AgentFormat } from '../../contracts/run-options.ts';
import { type Fields, object, parse, sum, text } from './json-fields.ts';
import { asText, retryEntry, type Sink, toolCall } from './transcript/formats.ts';
import { type MutableUsage, recordError, recordMessage } from './usage-state.ts';
import type { OutputTraits } from './presets/traits.ts';
import { type Preset, PRESETS } from './presets/preset-table.ts';
import { gemini } from './presets/programs/gemini.ts';

export function outputTraits(format: AgentFormat): OutputTraits {
  return (
    PRESETS.find(({ usage }) => usage === format)?.output ?? OTHER_FORMATS[format as OtherFormat]
  );
}

/** Returns a handler for the agent's JSON events, or null if the agent prints plain text. */
export function jsonFormat(format: AgentFormat, sink: Sink): ((event: Fields) => void) | null {
  return outputTraits(format).eventTranscriber?.(sink) ?? null;
}

type OtherFormat = Exclude<AgentFormat, Preset['usage']>;

const OWN_LINES: OutputTraits = {
  usageParser,
  reportsCostAtEnd: false,
  journalReader: null,
  journalOmitsCalls: false,
  exitsZeroOnError: false,
  exitError: null,
  describeAction,
  eventTranscriber,
  transcribeLine: null,
};

const OTHER_FORMATS: Readonly<Record<OtherFormat, OutputTraits>> = {
  none: {
    usageParser: () => () => {},
    reportsCostAtEnd: false,
    journalReader: null,
    journalOmitsCalls: false,
    exitsZeroOnError: false,
    exitError: null,
    describeAction: (line) => line,
    eventTranscriber: null,
    transcribeLine: null,
  },
  'skein-jsonl': OWN_LINES,
  // The program behind the client may be Gemini, which reports its retries as plain text.
  'acp-jsonl': {
    ...OWN_LINES,
    journalOmitsCalls: true,
    transcribeLine: gemini.output.transcribeLine,
  },
};

/**
 * Parses the output of Skein's built-in model agent and its Agent Client Protocol client. They
 * print running totals. A total is null if any response lacked a usage report. `call` has the
 * tokens that were used since the previous line.
 */
function usageParser(state: MutableUsage): (line: string) => void {
  return (line) => {
    const event = parse(line);
    if (event?.type === 'usage') {
      state.tokens = sum(event.tokens);
      state.cost = sum(event.costMicros);
      state.calls.add(object(event.call) ?? {});
      if (event.cachedTokens !== undefined) state.cachedTokens = sum(event.cachedTokens) ?? 0;
    }
    if (event?.type === 'session') state.session = text(event.session) ?? state.session;
    if (event?.type === 'text') recordMessage(state, event.text);
    if (event?.type === 'end') {
      state.saidDone = event.ok === true;
      const kind =
        (['login', 'quota', 'rate-limit'] as const).find(
          (each) => each === object(event.provider)?.kind,
        ) ?? null;
      const details = {
        kind,
        status: sum(event.status),
        retryAfterMs: sum(event.retryAfterMs),
        isOwn: event.isOwn === true,
      };
      if (!state.saidDone) {
        recordError(
          state,
          event.why,
          event.isUnreachable === true ? { ...details, isUnreachable: true } : details,
        );
      }
    }
  };
}

function describeAction(line: string): string | null {
  const event = parse(line);
  if (event?.type === 'tool') return `${String(event.tool)} ${String(event.input)}`;
  return null;
}

function eventTranscriber(sink: Sink): (event: Fields) => void {
  return (event) => {
    const tool = asText(event.tool);
    if (event.type === 'text') sink.add({ type: 'message', text: asText(event.text) });
    if (event.type === 'tool') sink.add(toolCall(tool, event.input));
    // The model agent reports a call and its result in one line.
    if (event.type === 'result' || (event.type === 'tool' && event.ok !== undefined)) {
      sink.add({ type: 'tool-result', tool, ok: event.ok === true, text: asText(event.text) });
    }
    if (event.type === 'denial') sink.add({ type: 'denial', tool, text: asText(event.text) });
    if (event.type === 'note') sink.add({ type: 'stdout', text: asText(event.text) });
    if (event.type === 'retry') sink.add(retryEntry(asText(event.why), event.waitMs));
    if (event.type === 'end' && event.ok !== true) {
      sink.add({ type: 'error', text: asText(event.why) });
    }
  };
}
