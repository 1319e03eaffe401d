/** An error with its stack and its causes, as lines for a person. */
import type { ErrorInfo } from '../../core/kernel/index.ts';

/** Leaves out the frames of Node and of Skein itself, unless there are no others. */
export function errorLines({ name, message, stack = '', cause }: ErrorInfo, prefix = ''): string[] {
  const frames = stack
    .split('\n')
    .flatMap((line) => (/^\s+at /.test(line) ? [`  ${line.trim()}`] : []));
  const own = frames.filter((frame) => !/[( ]node:|\/node_modules\/skein\//.test(frame));
  return [
    `${prefix}${name}: ${message}`,
    ...(own.length > 0 ? own : frames),
    ...(cause === undefined ? [] : errorLines(cause, 'caused by ')),
  ];
}
