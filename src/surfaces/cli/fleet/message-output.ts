/** Prints one message of a running fleet: its present state, or its stream as it is written. */
import { userKey } from '../../../core/protocol/user-key.ts';
import { pickMetadata } from '../../../core/structures/message-metadata.ts';
import type { FleetConnection } from '../../../features/fleet/client/connection.ts';
import { remoteAccess } from '../../../features/fleet/client/remote-access.ts';
import {
  type DescribesForUser,
  type MessageMethods,
  messageMethods,
} from '../../../features/fleet/engine/client/message-methods.ts';
import type { EndEvent } from '../../../features/fleet/engine/streams/stream-events.ts';
import { requireOwnMessage } from '../../../features/fleet/engine/client/user-view.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { emit, type ExitCode, type Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';

/** The `userKey` of the end user that `--user` names. */
export function flagUser(flags: Parsed): string | undefined {
  const id = flags.text('user');
  if (id === '') {
    throw new ProblemError({
      kind: 'usage',
      what: '--user is empty',
      next: 'pass the id of an end user',
    });
  }
  return id === null ? undefined : userKey(id);
}

/** With `--user`, resolves an id to that of the user's message, and throws if they have none. */
export async function addressedId(
  connection: FleetConnection,
  id: string,
  flags: Parsed,
): Promise<string> {
  const user = flagUser(flags);
  return user === undefined ? id : requireOwnMessage(remoteMessageMethods(connection), id, user);
}

export async function printMessage(
  connection: FleetConnection,
  id: string,
  surface: Surface,
  json: boolean,
): Promise<ExitCode> {
  const info = await remoteMessageMethods(connection).describe(id);
  const { attributes, ...metadata } = pickMetadata(info)!;
  const rows: (readonly [label: string, text: string | null | undefined])[] = [
    [
      'id',
      info.name === undefined || info.name === info.id ? info.id : `${info.name} (${info.id})`,
    ],
    ['user', info.user],
    ['type', info.type],
    ['state', info.state],
    ['error', info.error],
    ['status', info.status === null ? null : JSON.stringify(info.status)],
    ...Object.entries<string | undefined>(metadata),
    ...Object.entries(attributes).map(
      ([name, value]) => ['attribute', `${name}=${JSON.stringify(value)}`] as const,
    ),
    ...info.waitsFor.map(({ kind, name, until }) => {
      const deadline = until === null ? '' : ` until ${new Date(until).toJSON() ?? until}`;
      return ['waits for', `${kind} ${name}`.trim() + deadline] as const;
    }),
  ];
  emit(
    surface,
    json,
    { schema: 'skein.message-state.v1', fleet: connection.fleet.name, ...info },
    (style) =>
      rows.flatMap(([label, text]) =>
        text == null ? [] : `${style.paint('dim', label.padEnd(10))} ${clean(text)}`,
      ),
  );
  return 0;
}

/**
 * With `json`, each event is a line. Otherwise strings are printed as text, and other chunks as
 * lines of JSON.
 */
export async function printStream(
  connection: FleetConnection,
  id: string,
  surface: Surface,
  json: boolean,
): Promise<EndEvent> {
  let isInLine = false;
  const write = (text: string): void => {
    if (text !== '') isInLine = !text.endsWith('\n');
    surface.stdout.write(text.replaceAll(/[^\n\t]+/g, clean));
  };
  const endLine = (): void => write(isInLine ? '\n' : '');
  for await (const event of remoteMessageMethods(connection).stream(id)) {
    if (json) {
      surface.stdout.write(`${JSON.stringify(event)}\n`);
    } else if (event.type === 'chunk' && typeof event.data === 'string') {
      write(event.data);
    } else {
      endLine();
      if (event.type === 'chunk') write(`${JSON.stringify(event.data)}\n`);
      if (event.type === 'discard') {
        surface.stderr.write(
          `skein: the output ${event.part === null ? 'so far' : 'of a step'} was discarded\n`,
        );
      }
    }
    if (event.type === 'end') return event;
  }
  throw new Error('a stream ended without its last event');
}

function remoteMessageMethods(
  connection: FleetConnection,
): DescribesForUser & Pick<MessageMethods, 'stream'> {
  const access = remoteAccess((request) => connection.request(request));
  return messageMethods(access, () => Promise.reject(new Error('it signs nothing')));
}
