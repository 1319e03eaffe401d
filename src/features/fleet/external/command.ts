/** A handler that runs an external program once for each message. */
import { checkOptions, PAYLOAD_BYTES_MAX } from '../../../core/kernel/index.ts';
import { NonRetryableError } from '../engine/definition/agent.ts';
import {
  applyAnswer,
  expectsAnswer,
  external,
  type ExternalHandler,
  attemptMetadata,
  parseAnswer,
} from './answer.ts';
import { PROGRAM_RULES, type ProgramOptions, toProgramSpec, startProgram } from './programs.ts';

const EX_DATAERR = 65; // "input data was incorrect" in sysexits.h

/** The options of `command`. */
export type CommandOptions = ProgramOptions;

/**
 * A handler that runs a program for each message, with the data as JSON on its standard input and
 * its answer as JSON on its standard output. Exit code 65 makes the message a dead letter at once;
 * any other failure is retried.
 *
 * @param argv - The program and its arguments. No shell interprets them.
 * @throws InvalidOptionError if an argument or option is invalid.
 * @example
 * const quote = agent('quote', { offers: [Quote] }, command(['python3', 'quote.py']));
 */
export function command(argv: readonly string[], options: CommandOptions = {}): ExternalHandler {
  checkOptions<CommandOptions>('command', options, PROGRAM_RULES);
  const spec = toProgramSpec('command', argv, options);
  const label = `command ${spec.argv[0]}`;
  return external(async (data, ctx) => {
    ctx.signal.throwIfAborted();
    const {
      agent,
      contract,
      messageId,
      correlation,
      idempotencyKey,
      attempt,
      traceparent,
      tracestate,
    } = attemptMetadata(ctx);
    const env = {
      ...spec.env,
      SKEIN_AGENT: agent,
      SKEIN_CONTRACT: contract,
      SKEIN_MESSAGE_ID: messageId,
      SKEIN_CORRELATION_ID: correlation,
      SKEIN_IDEMPOTENCY_KEY: idempotencyKey,
      SKEIN_ATTEMPT: String(attempt),
      ...(traceparent === undefined ? {} : { TRACEPARENT: traceparent, TRACESTATE: tracestate }),
    };
    const chunks: Buffer[] = [];
    let bytes = 0;
    const program = startProgram(ctx, { ...spec, env }, (chunk) => {
      bytes += chunk.length;
      if (bytes > PAYLOAD_BYTES_MAX) program.kill();
      else chunks.push(chunk);
    });
    const stop = (): void => void program.stop();
    ctx.signal.addEventListener('abort', stop, { once: true });
    program.write(`${JSON.stringify(data)}\n`);
    program.endInput();
    const { code, text, isMisconfigured } = await program.exited;
    ctx.signal.removeEventListener('abort', stop);
    ctx.signal.throwIfAborted();
    if (bytes > PAYLOAD_BYTES_MAX) {
      throw new NonRetryableError(
        `${label} wrote more than ${PAYLOAD_BYTES_MAX} bytes to its standard output`,
      );
    }
    if (code === EX_DATAERR || isMisconfigured) throw new NonRetryableError(`${label} ${text}`);
    if (code !== 0) throw new Error(`${label} ${text}`);
    return expectsAnswer(ctx)
      ? applyAnswer(label, parseAnswer(label, Buffer.concat(chunks)), ctx)
      : undefined;
  });
}
