/**
 * Describes a message's data, and a request to approve it, in one line. The caller marks the
 * invisible characters.
 */

const SUMMARY_CHARS_MAX = 200;
export const TOOL_TYPE = 'skein.intent.tool.v1';
/** Any other text is quoted, so that it cannot pass for further fields. */
const PLAIN = /^[\p{L}\p{N}_@.+/|:-]*[\p{L}\p{N}]$/u;

/**
 * A value that is neither an object nor a list, with the keys that lead to it, as in `items.0.sku`.
 */
export type DataField = readonly [path: string, value: unknown];

export type ExactField = readonly [path: string, text: string];

export interface ApprovalSubject {
  readonly fleet: string;
  /** The receivers. There are none for a tool call or an output. */
  readonly agents: readonly string[];
  readonly type: string;
  readonly user?: string | undefined;
  /** Undefined if it was not loaded. */
  readonly data?: unknown;
}

/** For example, `desk wants to call refund for the user ada: order 17, amount 40`. */
export function describeApproval({ fleet, agents, type, user, data }: ApprovalSubject): string {
  const { tool, input } = Object(data) as { readonly tool?: unknown; readonly input?: unknown };
  const name = type.split('.')[2] ?? type;
  const message =
    agents.length === 0 ? `publish ${name}` : `send ${name} to ${agents.join(' and ')}`;
  const action =
    type === TOOL_TYPE
      ? `call ${typeof tool === 'string' ? formatValue(tool) : 'a tool'}`
      : message;
  const details = summarizeFields(dataFields(type === TOOL_TYPE ? input : data));
  const owner = user === undefined ? '' : ` for the user ${formatValue(user)}`;
  return `${fleet} wants to ${action}${owner}${details === '' ? '' : `: ${details}`}`;
}

/**
 * A tool call that waits for approval, as a title and all of its arguments. Null for any other
 * message, and if the data was not loaded.
 */
export function describeToolCall(
  subject: ApprovalSubject,
): { readonly title: string; readonly fields: ExactField[] } | null {
  const fields = toolArguments(subject.type, subject.data);
  return (
    fields && {
      title: describeApproval({
        ...subject,
        data: { tool: (subject.data as { tool: string }).tool },
      }),
      fields,
    }
  );
}

/** Null unless this is the data of a tool call. */
export function toolArguments(type: string, data: unknown): ExactField[] | null {
  const { tool, input } = Object(data) as { readonly tool?: unknown; readonly input?: unknown };
  if (type !== TOOL_TYPE || typeof tool !== 'string') return null;
  return input == null || JSON.stringify(input) === '{}' ? [] : exactFields(input, '');
}

/** Leaves nothing out, and quotes a key or a text that could be read as something else. */
function exactFields(value: unknown, path: string): ExactField[] {
  const entries = typeof value === 'object' && value !== null ? Object.entries(value) : [];
  const pathTo = (key: string): string =>
    Array.isArray(value)
      ? `${path}[${key}]`
      : `${path}${path && '.'}${/^[\w-]+$/.test(key) ? key : JSON.stringify(key)}`;
  if (entries.length > 0) return entries.flatMap(([key, part]) => exactFields(part, pathTo(key)));
  const isPlain =
    typeof value === 'string' && !/^$|^[\s"[{]|\s$|^(?:true|false|null|[-+.\de]+)$/.test(value);
  return [[path || 'input', isPlain ? value : JSON.stringify(value)]];
}

export function* dataFields(data: unknown, path = ''): Generator<DataField> {
  if (typeof data === 'object' && data !== null) {
    for (const [key, value] of Object.entries(data)) {
      yield* dataFields(value, path === '' ? key : `${path}.${key}`);
    }
  } else if (data !== undefined && (data !== null || path !== '')) {
    yield [path, data];
  }
}

/**
 * For example, `order 17, note "call me"`. A summary that leaves something out ends with an
 * ellipsis.
 */
export function summarizeFields(fields: Iterable<DataField>): string {
  let summary = '';
  for (const [path, value] of fields) {
    summary += `${summary === '' ? '' : ', '}${path === '' ? '' : `${formatValue(path)} `}${formatValue(value)}`;
    if (summary.length > SUMMARY_CHARS_MAX) {
      return `${summary.slice(0, SUMMARY_CHARS_MAX).replace(/[\ud800-\udbff]$/, '')}…`;
    }
  }
  return summary;
}

function formatValue(value: unknown): string {
  return typeof value === 'string' && !PLAIN.test(value) ? JSON.stringify(value) : String(value);
}
