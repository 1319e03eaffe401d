/** A handler that runs an external program once for each message. */
import { checkOptions, PAYLOAD_BYTES_MAX } from '../../../core/kernel/index.ts';
import { NonRetryableError } from '../../flow/open.ts';
import { applyAnswer, expectsAnswer, external, type ExternalHandler, metadataOf, parseAnswer } from './answer.ts';
import { PROGRAM_RULES, type ProgramOptions, specOf, startProgram } from './programs.ts';

const EX_DATAERR = 65; // "input data was incorrect" in sysexits.h

/** The options of `command`. */
export type CommandOptions = ProgramOptions;

/**
 * A handler that runs a program for each message, with the data as JSON on its standard input and its answer as JSON on its standard
 * output. Exit code 65 makes the message a dead letter at once; any other failure is retried.
 *
 * @param argv - The program and its arguments. No shell interprets them.
 * @throws InvalidOptionError if an argument or option is invalid.
 * @example
 * const quote = agent('quote', { offers: [Quote] }, command(['python3', 'quote.py']));
 */
export function command(argv: readonly string[], options: CommandOptions = {}): ExternalHandler {
  checkOptions<CommandOptions>('command', options, PROGRAM_RULES);
  const spec = specOf('command', argv, options);
  const who = `command ${spec.argv[0]}`;
  return external(async (data, ctx) => {
    ctx.signal.throwIfAborted();
    const { agent, contract, messageId, correlation, idempotencyKey, attempt, traceparent, tracestate } = metadataOf(ctx);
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
    if (bytes > PAYLOAD_BYTES_MAX)
      throw new NonRetryableError(`${who} wrote more than ${PAYLOAD_BYTES_MAX} bytes to its standard output`);
    if (code === EX_DATAERR || isMisconfigured) throw new NonRetryableError(`${who} ${text}`);
    if (code !== 0) throw new Error(`${who} ${text}`);
    return expectsAnswer(ctx) ? applyAnswer(who, parseAnswer(who, Buffer.concat(chunks)), ctx) : undefined;
  });
}
