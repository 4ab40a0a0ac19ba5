import { onContentUpdated } from 'vitepress';
import DefaultTheme from 'vitepress/theme';
import { h, onMounted } from 'vue';
import darkPicture from './playground-dark.png';
import lightPicture from './playground-light.png';
import './style.css';

function renderPlayground() {
  const alt = 'The playground: a five-node Raft cluster with a crashed node and a cut link';
  return h('a', { class: 'playground', href: '/docs/play/index.html', target: '_self' }, [
    h('img', { class: 'for-light', src: lightPicture, alt }),
    h('img', { class: 'for-dark', src: darkPicture, alt }),
    'Break a Raft cluster in your browser →',
  ]);
}

/** Opens the collapsed section that a link or a search result points to. */
function openLinkedSection() {
  document.getElementById(location.hash.slice(1))?.closest('details')?.setAttribute('open', '');
}

export default {
  extends: DefaultTheme,
  Layout: () => h(DefaultTheme.Layout, null, { 'home-hero-image': renderPlayground }),
  setup() {
    onContentUpdated(openLinkedSection);
    onMounted(() => window.addEventListener('hashchange', openLinkedSection));
  },
};
