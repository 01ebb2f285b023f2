//! The routes of the pages for replication, notifications, backups and shadows.

use crate::pages::pages;

pages! {}
