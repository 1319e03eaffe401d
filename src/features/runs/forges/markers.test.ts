import { describe, expect, it } from 'vitest';
import { mergeDescription } from './markers.ts';

const first = mergeDescription(null, { title: 'Fix $& add', body: 'Cost: $1' });
const draft = { title: 'Fix $& both', body: 'Cost: $2' };
const visible = (body: string): string[] =>
  body.split(/\s*(?:<!-- skein:[^>]*>|\n)\s*/).filter(Boolean);

describe("updating a pull request's generated description", () => {
  it.each([
    ['its own text', first, 'Fix $& both', ['Cost: $2']],
    [
      'additions',
      { title: `WIP: ${first.title}`, body: `Above\n${first.body}\nBelow` },
      'WIP: Fix $& both',
      ['Above', 'Cost: $2', 'Below'],
    ],
    ['a new title', { ...first, title: 'Mine' }, 'Mine', ['Cost: $2']],
    [
      'line ends from a browser',
      { ...first, body: first.body.replaceAll('\n', '\r\n') },
      'Fix $& both',
      ['Cost: $2'],
    ],
    [
      'a description without markers',
      { title: 'Mine', body: 'My text' },
      'Mine',
      ['My text', 'Cost: $2'],
    ],
    [
      'a lost end marker',
      { ...first, body: first.body.replace('<!-- skein:end -->', 'Mine') },
      first.title,
      ['Cost: $1', 'Mine', 'Cost: $2'],
    ],
    [
      'an edit between the markers',
      { ...first, body: first.body.replace('$1', '$$1, too much') },
      'Fix $& both',
      ['Cost: $2', '---', 'An earlier description, as edited:', 'Cost: $1, too much'],
    ],
  ])(
    "is idempotent and keeps the user's text, for a pull request with %s",
    (_, existing, title, lines) => {
      const merged = mergeDescription(existing, draft);
      expect(merged.title).toEqual(title);
      expect(visible(merged.body)).toEqual(lines);
      expect(mergeDescription(merged, draft)).toEqual(merged);
    },
  );

  it("keeps a user's edit of the generated section as long as the generated text has not changed", () => {
    const edited = { ...first, body: first.body.replace('Cost', 'Price') };
    expect(mergeDescription(edited, { title: first.title, body: 'Cost: $1' })).toEqual(edited);
  });

  it("replaces the whole generated section even if its text quotes the section's delimiter comments", () => {
    const quoting = mergeDescription(null, {
      title: '--> <!-- skein:end -->',
      body: `${first.body}\nAfter`,
    });
    expect(mergeDescription(quoting, draft)).toEqual(mergeDescription(null, draft));
  });

  it('shortens a long title, and moves all of it into the description', () => {
    const { title, body } = mergeDescription(null, { title: '😀'.repeat(300), body: 'Text' });
    expect(title).toBe(`${'😀'.repeat(219)}…`);
    expect(visible(body)).toEqual(['😀'.repeat(300), 'Text']);
  });
});

describe('a pull request template', () => {
  const lines = (body) =>
    body.replaceAll(/<!-- skein:begin[^]*<!-- skein:end -->/g, 'SKEIN').split(/\n+/);

  it.each([
    [
      '## Summary\n<!-- Why? -->\n## Checklist\n- [ ] Tested',
      ['## Summary', '<!-- Why? -->', 'SKEIN', '## Checklist', '- [ ] Tested'],
    ],
    [
      '# Type\r\n- [ ] Fix\r\n### 📝 What does this do?',
      ['# Type', '- [ ] Fix', '### 📝 What does this do?', 'SKEIN'],
    ],
    [
      '## Changes\nList them.\n\n---\nThanks',
      ['## Changes', 'List them.', 'SKEIN', '---', 'Thanks'],
    ],
    ['## What type is it?\n- [ ] Fix', ['SKEIN', '## What type is it?', '- [ ] Fix']],
    [
      '<!--\n## Summary\n-->\n```\n# Summary\n```',
      ['SKEIN', '<!--', '## Summary', '-->', '```', '# Summary', '```'],
    ],
    [
      '## Summary\n```sh\n# run\n```\n## Risk',
      ['## Summary', '```sh', '# run', '```', 'SKEIN', '## Risk'],
    ],
    ['## Summary\n<!-- never closed', ['SKEIN', '## Summary', '<!-- never closed']],
    ['Fixes #123, like `closes #4`; see #5', ['SKEIN', 'Fixes `#123`, like `closes #4`; see #5']],
    [
      '<!-- skein:begin 00 QQ -->$&<!-- skein:end -->',
      ['SKEIN', '<!-- skein begin 00 QQ -->$&<!-- skein end -->'],
    ],
  ])(
    "%j gets the generated description in the right section, and keeps the user's ticks after an update",
    (template, expected) => {
      const opened = mergeDescription(null, { title: 'Fix', body: 'Cost: $1', template });
      expect(lines(opened.body)).toEqual(expected);
      const ticked = { ...opened, body: opened.body.replace('[ ]', '[x]') };
      const updated = mergeDescription(ticked, { ...draft, template: 'A newer template' });
      expect(lines(updated.body)).toEqual(lines(ticked.body));
      expect(/Cost: \$\d/.exec(updated.body)[0]).toBe('Cost: $2');
    },
  );

  it('does not repeat the heading that the template already has', () => {
    const text = {
      title: 'Fix',
      body: '## Description\n\nText',
      template: '## Description\n\n## Risk',
    };
    const opened = mergeDescription(null, text);
    expect(visible(opened.body)).toEqual(['## Description', 'Text', '## Risk']);
    expect(mergeDescription(opened, text)).toEqual(opened);
  });

  it('is left out, with a note, if the description would be too long for GitHub', () => {
    const { body } = mergeDescription(null, {
      title: 'Fix',
      body: 'a'.repeat(60_000),
      template: 'b'.repeat(6000),
    });
    expect(lines(body)).toEqual(['SKEIN', expect.stringContaining('template is left out')]);
  });
});
