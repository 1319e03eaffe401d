/** Test cases out of a JUnit XML report, as Surefire, Gradle, pytest, node:test, vitest and others write it. */
import { SaxesParser } from 'saxes';
import type { work } from '../../../../../core/contracts/index.ts';
import type { Named } from './tests.ts';

/** Names are `suite > class > case`. Throws when the text is not well-formed XML, as a report that was cut short is not. */
export function readJunit(xml: string): Named[] {
  const named: Named[] = [];
  const suites: string[] = [];
  let open: { readonly name: string; state: work.TestState } | null = null;
  const parser = new SaxesParser();
  parser.on('opentag', ({ name: tag, attributes }) => {
    if (tag === 'testsuite') suites.push(attributes.name ?? '');
    else if (tag === 'testcase') {
      const above = [...new Set([...suites, attributes.classname ?? ''])].filter((part) => part !== '');
      const isSkipped = /^(?:skipped|disabled|notrun)$/.test(attributes.status ?? '');
      open = { name: [...above, attributes.name ?? '(unnamed)'].join(' > '), state: isSkipped ? 'skip' : 'pass' };
    } else if (open === null) return;
    // Surefire's `flakyFailure` is a try that a later one made good. node:test gives a failing to-do test both elements.
    else if (tag === 'skipped') open.state = 'skip';
    else if ((tag === 'failure' || tag === 'error') && open.state !== 'skip') open.state = 'fail';
  });
  parser.on('closetag', ({ name: tag }) => {
    if (tag === 'testsuite') suites.pop();
    if (tag !== 'testcase' || open === null) return;
    named.push([open.name, open.state]);
    open = null;
  });
  // oxlint-disable-next-line no-control-regex -- runners copy terminal escapes into their reports, and XML forbids them
  parser.write(xml.replaceAll(/[\u0000-\u0008\u000B\u000C\u000E-\u001F]|&#(?:x0*1[bB]|27|x?0+);/g, '')).close();
  return named;
}
