// The card Bucket: how much of the cluster or of a topic is there, and what a restore would lose.

import { bytes, capital, count } from './format.js';
import { html } from './libraries.js';
import { Card, Figures, Sentence } from './parts.js';

const amount = (part) => `${bytes(part.bytes)} in ${count(part.segments, 'segment')}`;

export const Bucket = ({ totals: { uploaded, offloaded, pending, bad }, aside, loss }) => html`
  <${Card} title="Bucket" aside=${aside}>
    <div class="bucket">
      <${Figures} of=${[
        ['In the bucket', amount(uploaded)],
        ...(offloaded.segments > 0 ? [['Only in the bucket', amount(offloaded)]] : []),
        ['To upload', amount(pending)],
        ...(bad.segments > 0 ? [['Missing or corrupt', amount(bad)]] : []),
      ]} />
      ${loss && html`<p><${Sentence} text=${capital(loss)} /></p>`}
    </div>
  <//>`;
