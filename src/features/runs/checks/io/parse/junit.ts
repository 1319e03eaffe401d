/**
 * Parses the test cases in a JUnit XML report, as written by Surefire, Gradle, pytest, node:test,
 * vitest and others.
 */
import { SaxesParser } from 'saxes';
import type { work } from '../../../contracts/index.ts';
import type { NamedResult } from './tests.ts';

/**
 * Names have the form `suite > class > case`. Throws if the XML is malformed, as with a truncated
 * report.
 */
export function readJunit(xml: string): NamedResult[] {
  const named: NamedResult[] = [];
  const suites: string[] = [];
  let open: { readonly name: string; state: work.TestState; reason?: string } | null = null;
  let isInSkipped = false;
  const parser = new SaxesParser();
  // Some runners give the reason as the element's text.
  const onText = (text: string): void => {
    if (isInSkipped && open !== null) open.reason ||= text.trim();
  };
  parser.on('text', onText);
  parser.on('cdata', onText);
  parser.on('opentag', ({ name: tag, attributes }) => {
    if (tag === 'testsuite') {
      suites.push(attributes.name ?? '');
    } else if (tag === 'testcase') {
      const above = [...new Set([...suites, attributes.classname ?? ''])].filter(
        (part) => part !== '',
      );
      const isSkipped = /^(?:skipped|disabled|notrun)$/.test(attributes.status ?? '');
      open = {
        name: [...above, attributes.name ?? '(unnamed)'].join(' > '),
        state: isSkipped ? 'skip' : 'pass',
      };
    } else if (open === null) {
      return;
    }
    // `skipped` takes precedence, because node:test gives a failing to-do test both `skipped` and
    // `failure`. Surefire's `flakyFailure` is ignored, because a retry passed.
    else if (tag === 'skipped') {
      open.state = 'skip';
      open.reason = attributes.message ?? '';
      isInSkipped = true;
    } else if ((tag === 'failure' || tag === 'error') && open.state !== 'skip') {
      open.state = 'fail';
    }
  });
  parser.on('closetag', ({ name: tag }) => {
    isInSkipped = false;
    if (tag === 'testsuite') suites.pop();
    if (tag !== 'testcase' || open === null) return;
    named.push(open.reason ? [open.name, open.state, open.reason] : [open.name, open.state]);
    open = null;
  });
  parser
    // oxlint-disable-next-line no-control-regex -- runners copy terminal escapes into their reports, and XML forbids them
    .write(xml.replaceAll(/[\u0000-\u0008\u000B\u000C\u000E-\u001F]|&#(?:x0*1[bB]|27|x?0+);/g, ''))
    .close();
  return named;
}
