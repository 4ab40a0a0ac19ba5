import { createHash } from 'node:crypto';
import { parseHTML } from 'linkedom';
import { describe, expect, it } from 'vitest';
import type { FaultBand } from '../../../src/tools/faults/fault.ts';
import { checkLinearizability, contradictionsIn } from '../../../src/tools/histories/index.ts';
import { dataOf, packed } from '../../../src/tools/report/data.ts';
import { leaderTermsOf } from '../../../src/tools/report/draw/pictures.ts';
import { headlineOf } from '../../../src/tools/report/headline.ts';
import { reportPage } from '../../../src/tools/report/index.ts';
import { pageOf } from '../../../src/tools/report/page.ts';
import type { RunSource } from '../../../src/tools/report/source.ts';
import { summaryOf } from '../../../src/tools/report/summary.ts';
import { band, Script, sourceWith, verdictWith } from './history.ts';
import { HOSTILE, violatedRun } from './violated-run.ts';

function parsed(sources: readonly RunSource[]) {
  const html = pageOf(sources, { text: 'draw();', hash: 'sha256-of-it' });
  return { html, document: parseHTML(html).document };
}

describe('the page of a run', () => {
  it('has a figure for every quantity over time, with a text alternative', () => {
    const { document } = parsed([violatedRun()]);
    const names = [...document.querySelectorAll('[data-panel]')].map((panel) =>
      panel.getAttribute('data-panel'),
    );
    expect(names).toEqual([
      'throughput',
      'faults',
      'latency',
      'service',
      'elections',
      'timeline',
      'messages',
    ]);
    for (const picture of document.querySelectorAll('figure svg.plot, figure svg.contradiction')) {
      expect(picture.getAttribute('role')).toBe('img');
      expect(picture.getAttribute('aria-label')?.length).toBeGreaterThan(10);
    }
    for (const panel of document.querySelectorAll('[data-panel]')) {
      expect(panel.getAttribute('tabindex')).toBe('0');
      expect(panel.getAttribute('aria-label')).toBeTruthy();
    }
  });

  it('draws the smallest group of contradicting operations, and marks the impossible ones', () => {
    const { document } = parsed([violatedRun()]);
    const actions = [...document.querySelectorAll('.contradiction rect.action')];
    expect(actions.map((action) => action.getAttribute('class'))).toEqual([
      'action writes ok',
      'action reads ok culprit',
    ]);
    expect(document.querySelector('.violation pre')?.textContent).toContain('is not linearizable');
    expect(document.querySelector('.verdict.bad h1')?.textContent).toContain('returned nothing after');
  });

  it.each([
    ['a vote was lost.\nn1 voted twice', 'FAILED: n1 voted twice.'],
    ['a vote was lost', 'FAILED.'],
  ])('does not repeat its heading in the details of the failure %j', (text, details) => {
    const verdict = verdictWith({ valid: false, headlines: [{ kind: 'bad', mark: 'FAILED', text }] });
    const { document } = parsed([{ ...violatedRun(), verdict }]);
    expect(document.querySelector('.verdict h1')?.textContent).toBe('A vote was lost.');
    expect(document.querySelector('.verdict p')?.textContent).toBe(details);
  });

  it('draws one contradiction of each kind, and collapses the others', () => {
    const script = new Script();
    for (const key of [0, 1, 2]) {
      const at = 10 * key;
      script.op(0, { f: 'write', key, value: 1, node: 'n1' }, [at + 1, at + 2]);
      script.op(1, { f: 'cas', key, value: [1, 2], node: 'n2' }, [at + 3, at + 4], {
        type: 'fail',
        error: 'key-does-not-exist',
      });
    }
    const history = script.history();
    const contradictions = contradictionsIn(checkLinearizability(history), null, null);
    const { document } = parsed([
      sourceWith(history, { verdict: verdictWith({ valid: false, contradictions }) }),
    ]);
    expect(document.querySelectorAll('.evidence > .groups .violation')).toHaveLength(1);
    expect(document.querySelectorAll('.evidence > details .violation')).toHaveLength(2);
    expect(document.querySelector('.evidence > details summary')?.textContent).toBe('2 more like this');
  });

  it('has a text where there is nothing to draw', () => {
    const wordsOf = (script: Script, about: Partial<RunSource> = {}) => {
      const { document } = parsed([sourceWith(script.history(), about)]);
      expect(document.querySelector('.contradiction')).toBeNull();
      return [...document.querySelectorAll('.empty')].map((text) => text.textContent);
    };
    const [fault, leader, asked, sent] = [
      'no faults',
      'no leader was seen',
      'no operations',
      'no messages between nodes',
    ];
    expect(wordsOf(new Script(), { faults: [band('pause', 1, null, ['n1'])] })).toEqual([
      leader,
      asked,
      sent,
    ]);
    expect(wordsOf(new Script().op(0, { f: 'write', value: 1 }, [1, 2]))).toEqual([fault, leader, sent]);
    const { document } = parsed([sourceWith([])]);
    expect(document.querySelectorAll('[data-panel]')).toHaveLength(0);
    expect(document.querySelector('.note')?.textContent).toContain('before anything happened');
  });

  it("does not mention leaders for a user's protocol without any", () => {
    const history = new Script().op(0, { f: 'write', value: 1 }, [1, 2]).history();
    const { document } = parsed([sourceWith(history, { isUserProtocol: true })]);
    expect(document.querySelector('.over-time')?.textContent).not.toMatch(/leader/i);
  });

  it('escapes all values, so that they cannot become HTML', () => {
    const { html, document } = parsed([violatedRun()]);
    expect(html.includes('<img'), 'a key is not HTML').toBe(false);
    expect(document.querySelectorAll('img, iframe, object, link[href^="http"]')).toHaveLength(0);
    const scripts = [...document.querySelectorAll('script')].map((script) => script.getAttribute('type'));
    expect(scripts).toEqual(['application/json', 'module']);
    const data = JSON.parse(document.querySelector('.run-data')?.textContent ?? '');
    expect(data).toEqual(JSON.parse(JSON.stringify(packed(dataOf(violatedRun())))));
    expect(JSON.stringify(data.operations)).toContain('__proto__');
    expect(document.querySelector('footer code')?.textContent).toBe(`actorum test -- ${HOSTILE}`);
  });

  it('allows only its own script, by its hash', () => {
    const { document } = parseHTML(reportPage([sourceWith([])]));
    const script = document.querySelector('script[type="module"]')?.textContent ?? '';
    const policy = document.querySelector('meta[http-equiv]')?.getAttribute('content');
    const hash = createHash('sha256').update(script).digest('base64');
    expect(script.length).toBeGreaterThan(5000);
    expect(policy).toBe(
      `default-src 'none'; style-src 'unsafe-inline'; img-src data:; script-src 'sha256-${hash}'`,
    );
  });

  it('shows both modes of a conflict store without leaders, and begins with a headline, a lost write and the table', () => {
    const runOf = (mode: 'lww' | 'vv', lost: number): RunSource => {
      const text = `${mode} lost ${lost} of 10 acknowledged writes`;
      return sourceWith([], {
        workload: 'lww-kv',
        mode,
        verdict: verdictWith({
          headlines: [{ kind: lost > 0 ? 'fair' : 'good', mark: 'LOST', text }],
          contradictions:
            lost === 0 ? [] : [{ title: 'n4 lost it', text: 'lost', operations: [], culprits: [] }],
          figures: [
            ['acknowledged writes', '10'],
            ['  LOST', String(lost)],
          ],
        }),
      });
    };
    const { document } = parsed([runOf('lww', 4), runOf('vv', 0)]);
    expect(document.querySelectorAll('.run')).toHaveLength(2);
    expect(document.querySelectorAll('[data-panel="elections"]')).toHaveLength(0);
    expect(document.querySelector('h1')?.textContent).toBe(
      'lww lost 4 of 10 acknowledged writes; vv lost 0 of 10 acknowledged writes.',
    );
    expect(document.querySelector('header figcaption')?.textContent).toBe('n4 lost it');
    const rows = [...document.querySelectorAll('header .modes tr')].map((row) =>
      [...row.children].map((cell) => cell.textContent),
    );
    expect(rows.slice(0, 3)).toEqual([
      ['mode', 'lww', 'vv'],
      ['acknowledged writes', '10', '10'],
      ['LOST', '4', '0'],
    ]);
  });
});

describe('the headline of a report', () => {
  const sentence = (script: Script, about: Partial<RunSource> = {}) => {
    const source = sourceWith(script.history(), about);
    const { kind, text } = headlineOf({ source, summary: summaryOf(source) });
    return `${kind}: ${text.replaceAll('\u00a0', ' ')}`;
  };
  const served = () => new Script().op(0, { f: 'write', value: 1 }, [10, 20]);

  it('has the share of time in which clients were served, and the number of faults', () => {
    expect(sentence(served())).toBe('good: Correct throughout; availability was 100 %.');
    const half = served().op(0, { f: 'read' }, [310, 320], { type: 'fail' });
    const about = { load: { fromMs: 0, toMs: 400 }, faults: [band('kill', 100, 400, ['n1', 'n2'])] };
    expect(sentence(half, about)).toBe('good: Correct throughout; availability was 50 % under one fault.');
    expect(sentence(half, { ...about, leaderships: [{ timeMs: 0, node: 'n1', term: 1 }] })).toBe(
      'good: Correct throughout; availability was 50 % under one fault (a majority was up and connected 25 % of the time).',
    );
  });

  it('reports a run without violations but with low availability as only fair', () => {
    let rare = served();
    for (const ms of [210, 410, 610, 810]) rare = rare.op(0, { f: 'read' }, [ms, ms + 10], { type: 'fail' });
    expect(sentence(rare, { load: { fromMs: 0, toMs: 1000 } })).toBe(
      'fair: No violation was found, but availability was only 20 %.',
    );
  });

  it('never reports a run as good if no operation was served', () => {
    const failed = new Script().op(0, { f: 'write', value: 1 }, [10, 20], { type: 'fail' });
    expect(sentence(failed)).toBe('fair: No operation was served under load, so the run is inconclusive.');
    expect(sentence(new Script())).toMatch(/^fair: /);
  });

  it('is the same as in the terminal if there is a violation, a loss or an unknown verdict', () => {
    const verdict = (valid: false | 'unknown', text: string) => ({
      verdict: verdictWith({
        valid,
        headlines: [{ kind: valid === false ? 'bad' : 'fair', mark: 'UNKNOWN', text }],
      }),
    });
    expect(sentence(served(), verdict(false, 'a node crashed'))).toBe('bad: A node crashed.');
    const values = 'an invariant does not hold: terms never decrease: {"node":"n1","term":2}';
    expect(sentence(served(), verdict(false, values))).toBe(
      'bad: An invariant does not hold: terms never decrease.',
    );
    expect(sentence(served(), verdict('unknown', 'interrupted before the end'))).toBe(
      'fair: Interrupted before the end.',
    );
  });
});

describe('faults', () => {
  it('have the same colour in every figure and every run', () => {
    const classesOf = (...faults: FaultBand[]) => {
      const { document } = parsed([sourceWith([], { faults, load: { fromMs: 0, toMs: 100 } })]);
      const marks = [...document.querySelectorAll('.faults tbody i, .faults .bar, .latency path.fault')];
      return new Set(marks.flatMap((mark) => mark.getAttribute('style') ?? []));
    };
    const alone = classesOf(band('kill', 10, 50, ['n1']));
    expect(alone.size).toBe(1);
    const both = classesOf(band('pause', 5, null, ['n2']), band('kill', 10, 50, ['n1']));
    expect(both.size).toBe(2);
    expect([...both]).toEqual(expect.arrayContaining([...alone]));
  });
});

describe('leaderships', () => {
  it('a leadership ends with the next one, or with a fault of its leader', () => {
    const faults = [band('kill', 40, 50, ['n2'])];
    const leaderships = [
      { timeMs: 10, node: 'n1', term: 1 },
      { timeMs: 30, node: 'n2', term: 2 },
      { timeMs: 70, node: 'n3', term: 4 },
    ];
    const data = dataOf(sourceWith([], { faults, leaderships, load: { fromMs: 0, toMs: 100 } }));
    expect(leaderTermsOf(data)).toEqual([
      { node: 'n1', term: 1, fromMs: 10, toMs: 30 },
      { node: 'n2', term: 2, fromMs: 30, toMs: 40 },
      { node: 'n3', term: 4, fromMs: 70, toMs: 100 },
    ]);
  });
});
