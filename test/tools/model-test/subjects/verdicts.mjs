/**
 * Runs each test with a correct implementation and with a planted bug, and prints both verdicts as JSON. A verdict is
 * `passes`, or the message of the failure.
 * @param {Record<string, (hasBug: boolean) => Promise<{ uncovered: string[] }>>} tests
 */
export async function printVerdicts(tests) {
  const verdicts = {};
  const judge = (test) =>
    test.then(
      ({ uncovered }) => (uncovered.length === 0 ? 'passes' : `misses ${uncovered}`),
      (error) => error.message,
    );
  for (const [name, test] of Object.entries(tests))
    verdicts[name] = { correct: await judge(test(false)), wrong: await judge(test(true)) };
  process.stdout.write(JSON.stringify(verdicts));
}
